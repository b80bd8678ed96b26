"""Evaluates ``near`` predicates in two phases.

A nested keyword index finds the *candidates* of each event: the predicates of which both sides occur. A kernel then
measures their distance in each string's words, which are joined by separators as for phrases.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from tocsin.index.block.side_indexes.evaluator import Evaluator, projection_of, triggers_of
from tocsin.index.block.side_indexes.nested import Build, Open, match_in_batches, parts_below, put_below
from tocsin.index.block.side_indexes.truths import Truths, on_candidates
from tocsin.index.columns.byte_rows import ByteRows, UInt8s
from tocsin.index.columns.slices import starts_of
from tocsin.index.contract.arrays import Arrays, Int32s, Int64s, load_group
from tocsin.index.contract.engine import Parts
from tocsin.index.events.any_field import with_fields
from tocsin.index.events.column import Column, Texts
from tocsin.index.events.derivations import families
from tocsin.index.events.derived_columns import columns_of
from tocsin.index.events.event_block import EventBlock
from tocsin.index.events.projection import Projection
from tocsin.index.jit.kernel import bundle, kernel
from tocsin.index.jit.prepared import prepared
from tocsin.index.logic.attribute_names import attribute_name
from tocsin.index.logic.reduction import unscored_in
from tocsin.schemas.expression import And, Attribute, Contains, Derive, Expression, Near, Or, StartsWith
from tocsin.schemas.functions.proximity import Side, sides_of
from tocsin.schemas.functions.words import SEPARATOR
from tocsin.schemas.records import Subscription

_SEPARATOR = ord(SEPARATOR)


@bundle
class _Predicates(NamedTuple):
    """The predicates of a segment.

    Attributes
    ----------
    row, attribute, distance, is_ordered
        By predicate: its id, the index of its `joined_name`, and its options.
    side_start
        int64 [2 * predicates + 1]: the keywords of each predicate's first side, and then of its second.
    keyword_start, keywords, word_count
        The UTF-8 of each keyword, with a separator after each whole word, and its number of words.
    """

    row: Int32s
    attribute: Int32s
    distance: Int32s
    is_ordered: UInt8s
    side_start: Int64s
    keyword_start: Int64s
    keywords: UInt8s
    word_count: Int32s


def joined_name(leaf: Near) -> str:
    """Return the name of the attribute that holds the joined words which a predicate searches."""
    return attribute_name(Derive("~joined", _source(leaf)))


def proximity_arrays(leaves: Sequence[Near], rows: Sequence[int], names: Sequence[str], build: Build) -> Arrays:
    """Return the arrays of `ProximityTests`, given each leaf's predicate id and the distinct `joined_name` values."""
    pairs = list(map(sides_of, leaves))
    sides = [side for pair in pairs for side in pair]
    keywords = [_join(words, side.prefix).encode() for side in sides for words in side.keywords]
    place = {name: place for place, name in enumerate(names)}
    predicates = _Predicates(
        np.array(rows, np.int32),
        np.array([place[joined_name(leaf)] for leaf in leaves], np.int32),
        np.array([leaf.distance for leaf in leaves], np.int32),
        np.array([leaf.ordered for leaf in leaves], np.uint8),
        starts_of((len(side.keywords) for side in sides), len(sides)),
        starts_of(map(len, keywords), len(keywords)),
        np.frombuffer(b"".join(keywords), np.uint8),
        np.array([len(words) for side in sides for words in side.keywords], np.int32),
    )
    candidates = [
        Subscription("", And(tuple(_occurs(_source(leaf), side) for side in pair)))
        for leaf, pair in zip(leaves, pairs, strict=True)
    ]
    return {**predicates._asdict(), **put_below(build(candidates), "index")}


def _source(leaf: Near) -> Attribute:
    return Derive("unaccent", leaf.attribute) if leaf.ignore_accents else leaf.attribute


def _join(words: Sequence[str], prefix: bool) -> str:
    return SEPARATOR.join(words) + ("" if prefix else SEPARATOR)


def _occurs(source: Attribute, side: Side) -> Expression:
    """Return the test for any keyword of a side, in the forms that ``has`` is indexed by."""
    single = tuple(words[0] for words in side.keywords if len(words) == 1)
    phrases = [SEPARATOR + _join(words, side.prefix) for words in side.keywords if len(words) > 1]
    tests: list[Expression] = [Contains(Derive("~joined", source), phrase) for phrase in phrases]
    if side.prefix:
        tests += [StartsWith(Derive("words", source), word) for word in single]
    elif single:
        tests.append(unscored_in(Derive("words", source), single))
    return tests[0] if len(tests) == 1 else Or(tuple(tests))


class ProximityTests:
    """Evaluates the ``near`` predicates of a segment, which search the attributes ``names``. Threads may share it."""

    def __init__(self, parts: Parts, names: Sequence[str], open_: Open) -> None:
        self._predicates = prepared(load_group(_Predicates, parts))
        self._matcher = open_(parts_below(parts, "index"))
        self._families = [families([name])[0] for name in names]
        reads = Projection.union([projection_of(names), self._matcher.projection])
        self._prefixes = reads.prefixes
        run, reads_documents = on_candidates(self.find, reads.prefixes), bool(reads.prefixes)
        self.evaluator = Evaluator(run, self._predicates.row, (), triggers_of(names), reads, reads_documents)

    def find(self, block: EventBlock, truths: Truths) -> None:
        """Add the true predicates of each event."""
        block = block.without_top()
        for first, _, found in match_in_batches(self._matcher, block):
            event, predicate = found.event.astype(np.int64) + first, found.subscription.astype(np.int64)
            attribute = self._predicates.attribute[predicate]
            for number in np.unique(attribute).tolist():
                own = np.flatnonzero(attribute == number)
                source = with_fields(block, self._prefixes) if self._prefixes else block
                for column in columns_of(source, self._families[number]):
                    true = own[self._verify(column, event[own], predicate[own])]
                    truths.add(event[true], self._predicates.row[predicate[true]])

    def _verify(self, column: Column, event: Int64s, predicate: Int64s) -> npt.NDArray[np.bool_]:
        """Return whether each candidate is true for some string of its event. The events ascend."""
        texts: ByteRows = Texts.of(column.texts).keys
        offsets, entries = texts.offsets.astype(np.int64), column.entries
        words = np.zeros((3, int(np.diff(offsets).max()) // 2 + 2), np.int64)
        is_true = np.zeros(len(event), np.bool_)
        begin, end = event.searchsorted(entries.event), event.searchsorted(entries.event, "right")
        strings = texts.data, offsets[entries.place], offsets[entries.place + 1]
        _verify(self._predicates, *strings, begin, end, predicate, np.empty(256, np.int64), *words, is_true)
        return is_true


@kernel
def _verify(predicates, data, start, stop, begin, end, predicate, latest, offset, previous, ended, is_true):  # type: ignore[no-untyped-def]
    """Test the candidates ``begin[i]:end[i]`` on each string ``data[start[i]:stop[i]]``, and set ``is_true``.

    The rest is scratch space. ``offset`` (int64 [words]) has the start of each word. ``latest`` (int64 [256]) and
    ``previous`` (int64 [words]) chain the words with the same first byte. ``ended`` is zero at first; see `_follows`.
    """
    mark = 0
    for i in range(len(start)):
        if begin[i] == end[i]:
            continue
        latest[:], count = -1, 0
        for at in range(start[i] + 1, stop[i]):
            if data[at - 1] == _SEPARATOR:
                offset[count], previous[count], latest[data[at]] = at, latest[data[at]], count
                count += 1
        for candidate in range(begin[i], end[i]):
            number = predicate[candidate]
            for earlier in range(1 if predicates.is_ordered[number] else 2):
                if not is_true[candidate]:
                    mark += 1
                    is_true[candidate] = _follows(
                        predicates, number, earlier, data, stop[i], latest, offset, previous, ended, mark
                    )


@kernel
def _follows(predicates, number, earlier, data, stop, latest, offset, previous, ended, mark):  # type: ignore[no-untyped-def]
    """Return whether a keyword of the other side starts near enough after one of the side ``earlier`` has ended.

    The first pass writes ``mark`` to ``ended`` at the position after each earlier keyword, and the second looks for it.
    """
    for is_later in range(2):
        side = 2 * number + (earlier ^ is_later)
        for keyword in range(predicates.side_start[side], predicates.side_start[side + 1]):
            first = predicates.keyword_start[keyword]
            length, word = predicates.keyword_start[keyword + 1] - first, latest[predicates.keywords[first]]
            while word >= 0:
                at, same = offset[word], 0
                while same < length and at + same < stop and data[at + same] == predicates.keywords[first + same]:
                    same += 1
                if same == length and not is_later:
                    ended[word + predicates.word_count[keyword]] = mark
                elif same == length:
                    for position in range(max(word - predicates.distance[number], 0), word + 1):
                        if ended[position] == mark:
                            return True
                word = previous[word]
    return False
