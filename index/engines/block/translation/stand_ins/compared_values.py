"""Stands in for the evaluator of the ``compare`` predicates whose sides are plain attributes or their variants."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

import numpy as np

from tocsin.index.contract.arrays import Int32s, Int64s
from tocsin.index.engines.block.matching.chunks.term_lookup import read_number
from tocsin.index.engines.block.matching.chunks.translated_block import ENTRIES, KEY_BYTES, TERMS
from tocsin.index.engines.block.translation.entries.appending import DECLINED, DONE, NO_SPACE, add_truth
from tocsin.index.engines.block.translation.functions.recipes import Recipe
from tocsin.index.engines.block.translation.functions.text_steps import apply_steps
from tocsin.index.events.encoding import BOOLEAN
from tocsin.index.primitives.columns.byte_rows import compare
from tocsin.index.primitives.jit.kernel import bundle, inlined, kernel
from tocsin.index.primitives.text.spans import KIND_BYTES, TEXT_KIND
from tocsin.index.primitives.text.substrings import occurs
from tocsin.schemas.expression import Relation
from tocsin.schemas.functions.numerals import WIDE

MAX_PAIRS = 64
"""If two attributes of an event have more pairs of values, the evaluator is faster, because it sorts them."""

_LESS, _EQUAL, _GREATER, _STARTS, _ENDS, _CONTAINS = (1 << bit for bit in range(6))
_RELATIONS = {"lt": _LESS, "le": _LESS | _EQUAL, "eq": _EQUAL, "ge": _GREATER | _EQUAL, "gt": _GREATER}
_RELATIONS |= {"starts_with": _STARTS, "ends_with": _ENDS, "contains": _CONTAINS}

_LEFT, _LEFT_STEPS, _RIGHT, _RIGHT_STEPS, _RELATION, _ROW = range(6)
_FIRST, _LAST, _COUNT = range(3)
SPAN_COLUMNS = 3


@bundle
class Comparisons(NamedTuple):
    """The comparisons of a segment.

    Attributes
    ----------
    start, listed
        int64 [attributes + 1], int32 [comparisons, 6]: the comparisons by the base attribute of their left side.
    """

    start: Int64s
    listed: Int32s

    @classmethod
    def of(cls, comparisons: Sequence[tuple[Recipe, Relation, Recipe, int]], ordinal: Mapping[str, int]) -> Comparisons:
        """Encode comparisons, each with its predicate id."""
        rows = sorted(
            (ordinal[left.base], left.steps, ordinal[right.base], right.steps, _RELATIONS[relation], row)
            for left, relation, right, row in comparisons
        )
        listed = np.array(rows, np.int32).reshape(-1, _ROW + 1)
        return cls(listed[:, _LEFT].searchsorted(np.arange(len(ordinal) + 1 if rows else 0)), listed)


@kernel
def add_comparisons(tables, scratch, block, events, translated):  # type: ignore[no-untyped-def]
    """Add the true predicates of the ``events`` (int32), and return a status. Unless it is `DONE`, nothing is added."""
    size, status = translated.size, np.int64(DONE)
    before = size[TERMS], size[ENTRIES]
    for event in events:
        terms = block.term[block.offsets[event] : block.offsets[event + 1]]
        _note_spans(terms, translated.attribute, scratch.spans)
        status = _compare_event(tables, scratch, np.int64(event), terms, translated)
        for term in terms:
            if translated.attribute[term] >= 0:
                scratch.spans[translated.attribute[term], _COUNT] = 0
        if status != DONE:
            size[TERMS], size[ENTRIES] = before
            break
    return status


@inlined
def _note_spans(terms, attribute, spans):  # type: ignore[no-untyped-def]
    """Note the first and the last place of each attribute among an event's terms, and its number of values."""
    for place in range(len(terms)):
        if attribute[terms[place]] >= 0:
            span = spans[attribute[terms[place]]]
            span[_FIRST] = span[_FIRST] if span[_COUNT] else place
            span[_LAST], span[_COUNT] = place, span[_COUNT] + 1


@inlined
def _compare_event(tables, scratch, event, terms, translated):  # type: ignore[no-untyped-def]
    comparisons, first = tables.comparisons, translated.size[ENTRIES]
    for left in terms:
        attribute = translated.attribute[left]
        if attribute < 0:
            continue
        for own in comparisons.listed[comparisons.start[attribute] : comparisons.start[attribute + 1]]:
            span = scratch.spans[own[_RIGHT]]
            if scratch.spans[attribute, _COUNT] * span[_COUNT] > MAX_PAIRS:
                return np.int64(DECLINED)
            for right in terms[span[_FIRST] : span[_LAST] + 1 if span[_COUNT] else span[_FIRST]]:
                if translated.attribute[right] == own[_RIGHT]:
                    holds = _compare_terms(tables, scratch, own, left, right, translated)
                    if holds < 0:
                        return holds
                    if holds and not add_truth(event, np.int64(own[_ROW]), first, scratch.row_entry, translated):
                        return np.int64(NO_SPACE)
    return np.int64(DONE)


@inlined
def _compare_terms(tables, scratch, own, left, right, translated):  # type: ignore[no-untyped-def]
    """Return 1 if a comparison holds for two terms, 0 if it does not, or a negative status."""
    keys, offsets, relation = translated.keys, translated.key_offsets, np.int64(own[_RELATION])
    a, a_stop, b, b_stop = offsets[left], offsets[left + 1], offsets[right], offsets[right + 1]
    if a == a_stop or b == b_stop or (keys[a] == TEXT_KIND) != (keys[b] == TEXT_KIND):  # NaN has no key
        return np.int64(0)
    if keys[a] != TEXT_KIND:
        if _may_be_wide(scratch.spans, own[_LEFT], keys, a) and _may_be_wide(scratch.spans, own[_RIGHT], keys, b):
            return np.int64(DECLINED)
        return np.int64(own[_LEFT_STEPS] | own[_RIGHT_STEPS] == 0 and _relates_others(keys, a, b, relation))
    a, a_stop = apply_steps(tables, scratch, np.int64(own[_LEFT_STEPS]), a + KIND_BYTES, a_stop, translated)
    if a_stop < 0:
        return a_stop
    used = translated.size[KEY_BYTES]
    translated.size[KEY_BYTES] = max(used, a_stop)  # so that the right side does not overwrite the left
    b, b_stop = apply_steps(tables, scratch, np.int64(own[_RIGHT_STEPS]), b + KIND_BYTES, b_stop, translated)
    translated.size[KEY_BYTES] = used
    return b_stop if b_stop < 0 else np.int64(_relates_texts(keys, a, a_stop, b, b_stop, relation))


@inlined
def _may_be_wide(spans, attribute, keys, start):  # type: ignore[no-untyped-def]
    """Return whether a term can be the double of an integer beyond 64 bits. The evaluator compares two of those."""
    return spans[attribute, _COUNT] > 1 and keys[start] != BOOLEAN and abs(read_number(keys, start)[0]) >= WIDE


@inlined
def _relates_texts(keys, a, a_stop, b, b_stop, relation):  # type: ignore[no-untyped-def]
    if relation < _STARTS:
        return relation & 1 << compare(keys, a, a_stop, keys, b, b_stop) + 1 != 0
    begin = max(a, a_stop - (b_stop - b)) if relation == _ENDS else a
    return occurs(keys, b, b_stop, keys, begin, min(a_stop, a + b_stop - b) if relation == _STARTS else a_stop)


@inlined
def _relates_others(keys, a, b, relation):  # type: ignore[no-untyped-def]
    """Compare numbers and booleans. The latter have no order."""
    if keys[a] == BOOLEAN or keys[b] == BOOLEAN:
        return relation == _EQUAL and keys[a] == keys[b] and keys[a + KIND_BYTES] == keys[b + KIND_BYTES]
    (x, x_rest), (y, y_rest) = read_number(keys, a), read_number(keys, b)
    if x == y:
        x, y = np.float64(x_rest), np.float64(y_rest)
    return relation & (_LESS if x < y else _EQUAL if x == y else _GREATER) != 0
