"""Detects the separator and the header of a CSV file from its first lines."""

from __future__ import annotations

import csv
import re
import sys
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice, pairwise
from typing import Final, NamedTuple

from tocsin.schemas.errors import TocsinError
from tocsin.stream.apps.cli.support.inputs.csv_columns import cell_kind, is_name

SEPARATORS: Final = ",;\t|"
LAYOUT_ROWS: Final = 100
"""The number of rows from which the layout is detected."""

_MAX_TITLE_ROWS: Final = 10
"""More rows than this are a title only above a row that is written unlike the data."""

_MAX_NOTE_CELLS: Final = 2

_CLEAR_DATA_SCORE: Final = -4
"""Up to this score, a row is data. Above 0 it is the header, and in between the header is in doubt."""

_NAME_COLUMNS: Final = "name every column in the header, and remove the rows above it"
_DECLARATION = re.compile(r'"?sep=(.)"?\s*', re.IGNORECASE)


class Row(NamedTuple):
    """The trimmed cells of a row, and the number of its first line."""

    line: int
    cells: list[str]


class Header(NamedTuple):
    """The column names, the line that has them, and the number of non-empty rows above it."""

    line: int
    names: list[str]
    titles: int


def read_rows(lines: Iterable[str], separator: str, longest: int = sys.maxsize) -> Iterator[Row]:
    """Yield the rows of a file, including the empty ones.

    Raises
    ------
    TocsinError
        A quoted cell is not closed, so that it would take in the following rows, or a row has more than ``longest``
        characters.
    """
    has_ended, size = False, 0

    def watched() -> Iterator[str]:
        nonlocal has_ended, size
        for text in lines:
            if size > longest:
                raise csv.Error("its row exceeds limits.record_bytes")
            size += len(text)
            yield text
        has_ended = True

    # The strict mode would also reject a space after a closing quote.
    reader = csv.reader(watched(), delimiter=separator, skipinitialspace=True)
    line = 1
    try:
        for cells in reader:
            if has_ended:
                raise csv.Error("the input ends inside it")
            yield Row(line, [cell.strip() for cell in cells])
            line, size = reader.line_num + 1, 0
    except csv.Error as error:
        raise TocsinError(f"line {line} has a cell that does not end ({error}); close its quotes") from None


def find_separator(lines: Sequence[str]) -> str | None:
    """Return the separator that gives the most rows of equal width, or None if there is only one column.

    Raises
    ------
    TocsinError
        Two separators fit equally well.
    """
    if lines and (declared := _DECLARATION.fullmatch(lines[0])):
        return declared[1]
    (best, separator), (second, other), *_ = sorted(((_fit(lines, s), s) for s in SEPARATORS), reverse=True)
    if best == (0, 0):
        return None
    if best == second:
        raise TocsinError(
            f"both {other!r} and {separator!r} could separate the columns; add a first line such as sep={separator}"
        )
    return separator


def find_header(rows: Sequence[Row], key: str | None = None) -> Header:
    """Return the row that names the columns. The rows above it are a title.

    ``key`` is a name in lower case that the header is known to have.

    Raises
    ------
    TocsinError
        No row or more than one could be the header, or a name occurs twice.
    """
    rows, rest = rows[:LAYOUT_ROWS], rows[LAYOUT_ROWS:]
    filled = [row for row in rows if any(row.cells) and not _DECLARATION.fullmatch(row.cells[0])]
    width = _usual_width([row.cells for row in filled])[1]
    used = {i for row in filled if len(row.cells) == width for i, cell in enumerate(row.cells) if cell}
    header = _HeaderSearch(rows, filled, used).find(key)
    used |= {i for row in rest if len(row.cells) == width for i, cell in enumerate(row.cells) if cell}
    names = [cell or (f"column_{i + 1}" if i in used else "") for i, cell in enumerate(header.cells)]
    while not names[-1]:
        names.pop()
    for name, count in Counter(names).items():
        if name and count > 1:
            raise TocsinError(f"the header in line {header.line} has the column {name!r:.60} twice; rename one")
    return Header(header.line, names, filled.index(header))


class _HeaderSearch:
    """Tells the header from a title above it, and from a row of data that a note beside it makes fuller."""

    def __init__(self, rows: Sequence[Row], filled: list[Row], used: set[int]) -> None:
        self._filled = filled
        self._required = used - {0} or used  # the column of row labels often has no name
        self._after_gap = {row.line for gap, row in pairwise(rows) if not any(gap.cells)}
        self._rows = rows

    def find(self, key: str | None) -> Row:
        """Start at the fullest row, and move up to the fullest one above it while it is data."""
        header = self._fullest(self._filled)
        while True:
            if later := [row for row in self._later_headers(header, self._rows) if row.line in self._after_gap]:
                if _has_names(header):
                    raise _two_headers_error(header, later[0], "keep only one table in the file")
                return later[0]
            above = self._filled[: self._filled.index(header)]
            if not above or _has_key(header, key):
                break
            rival = max(above, key=self._size)
            if self._size(rival) == self._size(header):  # _fullest has decided between these
                break
            score = _CLEAR_DATA_SCORE if _has_key(rival, key) else self._score(header, rival)
            if score > 0:
                break
            if score > _CLEAR_DATA_SCORE:
                raise _two_headers_error(rival, header, _NAME_COLUMNS)
            header = self._fullest(above)
        if not _has_names(header):
            raise TocsinError(f"line {header.line} has values instead of column names; add a header above the rows")
        return header

    def _size(self, row: Row) -> int:
        return len(_filled_columns(row) & self._required)

    def _later_headers(self, first: Row, rows: Sequence[Row]) -> list[Row]:
        """Return the rows of names above values that follow a row, and are at least as full."""
        above_values = (row for row, data in pairwise(rows) if _has_names(row) and not _has_names(data))
        later = (row for row in above_values if row.line > first.line and row.cells != first.cells)
        return [row for row in later if self._size(row) >= self._size(first)]

    def _fullest(self, rows: Sequence[Row]) -> Row:
        """Return the first of the fullest rows, unless it is a title as long as a header that lacks a name."""
        first = max(rows, key=self._size)
        table = [row for row in self._filled if not _is_caption(row)]
        later = [row for row in self._later_headers(first, table) if row in rows]
        if not later or self._size(first) == len(self._required):
            return first
        scores = [(self._score(row, first), row) for row in later]
        if clear := [row for score, row in scores if score > 1]:  # a word in a column of numbers scores 1
            between = rows[rows.index(first) + 1 : rows.index(clear[0])]  # the first row of data may lack values too
            names = (row for row in between if _has_names(row) and self._size(row) == self._size(first))
            return next((row for row in names if self._score(row, first) > 1), clear[0])
        score, best = max(scores)
        if score >= 0:
            raise _two_headers_error(first, best, _NAME_COLUMNS)
        return first

    def _score(self, row: Row, rival: Row) -> int:
        """Weigh the signs that a row is the header below a title, against those that it is data below ``rival``."""
        others = [one for one in self._filled if one.line > rival.line and one.cells not in (row.cells, rival.cells)]
        between = [one for one in others if one.line < row.line]
        data = others[len(between) :] or between
        named = _filled_columns(rival)
        if len(_filled_columns(row)) > 1 + _MAX_NOTE_CELLS:  # otherwise the table may have one column
            data = [one for one in data if not _is_caption(one)] or data
        fitting = sum(len(one.cells) == len(rival.cells) and _filled_columns(one) <= {0, *named} for one in data)
        spans_table = 2 * fitting >= len(data) if data else len(named) > 1
        spans_table |= len(between) > _MAX_TITLE_ROWS and not _count_headings(row, data)
        if not spans_table and 2 * len(named) <= len(_filled_columns(row)):
            return 1
        if not _has_names(row):  # below a single cell, a label with a value continues the title
            return 1 if len(named) == 1 and is_name(row.cells[0]) else _CLEAR_DATA_SCORE
        headings = _count_headings(row, data)
        score = headings - _count_headings(rival, data)
        score += 2 * sum((row.line in self._after_gap, not spans_table, not _has_names(rival)))
        if headings:
            score += 1
        if any(_cell(row, i) == _cell(one, i) != "" for one in (data if headings else others) for i in named):
            score -= 3  # values repeat in a column, but its name does not
        if spans_table or len(named) > 2:  # the details of an export are pairs of a label and a value
            shapes = {_shape(one, named) for one in (data if headings else [row, *data])}
            score -= sum(_shape(one, named) in shapes for one in between)
        return score


def _count_headings(row: Row, data: Sequence[Row]) -> int:
    """Count a row's names that are written unlike the cells of their column, if most rows fill that column."""
    count = 0
    for i in _filled_columns(row):
        name = row.cells[i]
        cells = [cell for one in data if (cell := _cell(one, i))]
        if 2 * len(cells) > len(data) and is_name(name) and name not in cells:
            has_values = 4 * sum(map(is_name, cells)) <= len(cells)  # despite a few words such as "unknown"
            count += cell_kind(name) not in map(cell_kind, cells) or (has_values and cell_kind(name) != "code")
    return count


def _shape(row: Row, columns: Iterable[int]) -> tuple[str, ...]:
    return tuple(cell_kind(_cell(row, i)) for i in columns)


def _cell(row: Row, column: int) -> str:
    return row.cells[column] if column < len(row.cells) else ""


def _filled_columns(row: Row) -> set[int]:
    return {i for i, cell in enumerate(row.cells) if cell}


def _two_headers_error(first: Row, second: Row, remedy: str) -> TocsinError:
    return TocsinError(f"line {first.line} and line {second.line} could both be the header; {remedy}")


def _fit(lines: Sequence[str], separator: str) -> tuple[int, int]:
    """Return how many rows have the usual width, and that width; zeros if most rows have a single cell."""
    reader = csv.reader(lines, delimiter=separator, skipinitialspace=True)
    try:
        rows = [cells for cells in islice(reader, LAYOUT_ROWS) if any(map(str.strip, cells))]
    except csv.Error:
        return 0, 0
    count, width = _usual_width(rows)
    return (count, width) if any(any(cells[1:]) for cells in rows if len(cells) == width) else (0, 0)


def _usual_width(rows: Sequence[Sequence[str]]) -> tuple[int, int]:
    """Return the count and the width of the most frequent rows. Of equally frequent widths, the largest wins."""
    counts = Counter(map(len, rows))
    if len(rows) <= 2 * (len(rows) - counts[1]) + 2 and len(rows) - counts[1] >= 2:
        del counts[1]  # a title can have more lines than a short table
    return max(((count, width) for width, count in counts.items()), default=(0, 0))


def _is_caption(row: Row) -> bool:
    return len(_filled_columns(row)) == 1 and _has_names(row)


def _has_key(row: Row, key: str | None) -> bool:
    return _has_names(row) and any(cell.lower() == key for cell in row.cells)


def _has_names(row: Row) -> bool:
    return any(row.cells) and all(is_name(cell) for cell in row.cells if cell)
