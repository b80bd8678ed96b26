"""Turns the rows of a Parquet file into JSON events."""

from __future__ import annotations

import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from typing import Any

import msgspec
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq

from tocsin.index.api.arrow_values import arrow_rows
from tocsin.index.api.column_types import parquet_suspects
from tocsin.index.api.invalid_text import InvalidText, describe_invalid_name
from tocsin.index.api.suspect_columns import Readers, describe_misread
from tocsin.schemas.errors import TocsinError
from tocsin.stream.apps.cli.support.inputs.source import Record, Source, oversized
from tocsin.stream.apps.cli.support.options import print_warning

BATCH_ROWS, BATCH_BYTES = 1024, 16 * 2**20
"""The most rows that are decoded at a time, and their largest estimated size."""

PROBE_ROWS = 32
"""The rows that are decoded at a time while the size of their values is unknown."""

GROUP_BYTES = 32 * 2**20
"""A row group may exceed the sum of its rows' limits by this much."""

EXPANSION = 16
"""A row takes at most this many times the size of its JSON in Parquet, where a digit can be a long number."""

_REPEATING_ENCODINGS = frozenset({"PLAIN_DICTIONARY", "RLE_DICTIONARY", "DELTA_BYTE_ARRAY"})


def _to_text(value: object) -> str | msgspec.Raw:
    """Return a value that JSON lacks as a string. Invalid UTF-8 stays invalid, so that its row is rejected."""
    return msgspec.Raw(b'"\xff"') if isinstance(value, InvalidText) else str(value)


_encode = msgspec.json.Encoder(decimal_format="number", enc_hook=_to_text).encode


def parquet_records(source: Source, limit: int = sys.maxsize, readers: Readers = None) -> Iterator[Record]:
    """Yield a record for each row, and warn of the columns that the ``readers`` misread.

    A pipe is copied to a temporary file first, because Parquet is read from its end.
    """
    with ExitStack() as stack:
        file: Any = source.file
        if not source.is_seekable:
            file = stack.enter_context(tempfile.TemporaryFile())
            file.writelines(source.chunks())
        size, number = file.seek(0, 2), 0
        try:
            table = pq.ParquetFile(file, coerce_int96_timestamp_unit="us")
            for message in describe_misread(parquet_suspects(table), readers):
                print_warning(f"in {source.name}, {message}")
            total = table.metadata.num_rows
            for row in _rows(file, table, source.name, limit):
                number += 1
                source.position = size * number // total
                yield Record(f"row {number}", _encode(row))
        except UnicodeDecodeError as error:
            raise TocsinError(f"cannot read {source.name} as Parquet: {describe_invalid_name(error)}") from None
        except (pa.ArrowException, OSError, OverflowError, ValueError) as error:
            raise TocsinError(f"cannot read {source.name} as Parquet: {error}; export the file again") from None


def _rows(file: Any, table: pq.ParquetFile, name: str, limit: int) -> Iterator[dict[str, Any]]:
    """Yield each row, and raise `TocsinError` before a row group that must have a row far above the limit."""
    first = 1
    for number in range(table.num_row_groups):
        group = table.metadata.row_group(number)
        if group.total_byte_size > group.num_rows * EXPANSION * limit + GROUP_BYTES:
            problem = oversized(f"one of the rows {first} to {first + group.num_rows - 1} of {name}", limit)
            raise TocsinError(f"{problem}, so their row group and the rest were not read; remove that row")
        for batch in table.iter_batches(_batch_rows(file, table, number), [number], use_threads=False):
            yield from arrow_rows(batch)
        first += group.num_rows


def _batch_rows(file: Any, table: pq.ParquetFile, number: int) -> int:
    """Return how many rows of a row group fit in `BATCH_BYTES`.

    A small column can repeat a huge value in every row, from its dictionary or as a shared prefix. The size of the
    column bounds that value. Only if this bound is too loose are the dictionaries read.
    """
    group = table.metadata.row_group(number)
    chunks = [group.column(i) for i in range(group.num_columns)]
    repeatable = {
        i: chunk.total_uncompressed_size
        for i, chunk in enumerate(chunks)
        if chunk.physical_type == "BYTE_ARRAY" and not _REPEATING_ENCODINGS.isdisjoint(chunk.encodings)
    }
    fixed = group.total_byte_size + sum(
        chunk.num_values * max(8, table.schema.column(i).length) for i, chunk in enumerate(chunks)
    )

    def fitting(longest: Mapping[int, int]) -> int:
        size = fixed + sum(chunks[i].num_values * length for i, length in longest.items())
        return max(1, min(BATCH_ROWS, int(BATCH_BYTES * group.num_rows / max(size, 1))))

    if fitting(repeatable) >= min(BATCH_ROWS, group.num_rows):
        return fitting(repeatable)
    indexed = [i for i in repeatable if not any(name.startswith("DELTA") for name in chunks[i].encodings)]
    known = _longest_entries(pq.ParquetFile(file, metadata=table.metadata, read_dictionary=indexed), number)
    return min(fitting(known), max(PROBE_ROWS, fitting(repeatable | known)))


def _longest_entries(table: pq.ParquetFile, number: int) -> dict[int, int]:
    """Return the length of the longest entry of each dictionary that the first rows of a row group use, by column."""
    batch = next(table.iter_batches(PROBE_ROWS, [number], use_threads=False), None)
    leaves = [leaf for column in (() if batch is None else batch.columns) for leaf in _leaves(column)]
    return {
        i: pc.max(pc.binary_length(leaf.dictionary)).as_py()
        for i, leaf in enumerate(leaves)
        if pa.types.is_dictionary(leaf.type) and len(leaf.dictionary)
    }


def _leaves(array: pa.Array) -> list[pa.Array]:
    """Return the arrays that Parquet stores as columns, in its order."""
    array = getattr(array, "storage", array)
    if pa.types.is_struct(array.type):
        return [leaf for i in range(array.type.num_fields) for leaf in _leaves(array.field(i))]
    return _leaves(array.values) if array.type.num_fields else [array]
