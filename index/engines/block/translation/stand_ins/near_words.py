"""Stands in for the evaluator of ``near`` predicates if there is little text, as in a single event.

Each predicate is listed under the first bytes of the keywords of one side. The words of a string select the candidates,
and `tocsin.index.engines.block.translation.side_indexes.proximity` measures their distances.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cache
from typing import NamedTuple

import numpy as np

from tocsin.index.contract.arrays import Int32s, Int64s
from tocsin.index.engines.block.matching.chunks.translated_block import ENTRIES, KEY_BYTES, TERMS, reserve
from tocsin.index.engines.block.translation.entries.appending import DECLINED, DONE, NO_SPACE, add_truth
from tocsin.index.engines.block.translation.functions.fields import has_added_types, is_in_value, is_type_name
from tocsin.index.engines.block.translation.functions.recipes import EVERY_FIELD, base_ordinal, text_recipe
from tocsin.index.engines.block.translation.functions.text_steps import STEM, apply_steps
from tocsin.index.engines.block.translation.functions.word_cache import stem_words
from tocsin.index.engines.block.translation.guards.checks import TOO_MANY, list_survivors
from tocsin.index.engines.block.translation.side_indexes.proximity import (
    Predicates,
    Words,
    is_near,
    list_words,
    sort_words,
)
from tocsin.index.engines.block.translation.stand_ins.deriving import MAX_TEXT_BYTES, count_bytes
from tocsin.index.primitives.columns.lower_bound import lower_bound
from tocsin.index.primitives.jit.kernel import bundle, inlined, kernel
from tocsin.index.primitives.jit.prepared import prepared
from tocsin.index.primitives.text.spans import KIND_BYTES, TEXT_KIND, copy_bytes
from tocsin.schemas.functions.words import SEPARATOR

MAX_WORDS, MAX_CANDIDATES = 2048, 1 << 14
"""The most words in a string, and the most candidates in a block. Beyond that, the nested index is faster."""

_FEW_CANDIDATES, _MAX_SURVIVORS = 8, 32
"""After this many candidates of a string, the rest are replaced by the event's survivors, if it has at most so many."""

_HEAD_BYTES, _MAX_ATTRIBUTES = 6, 1 << 12
_SEPARATOR = ord(SEPARATOR)


@bundle
class NearTables(NamedTuple):
    """The ``near`` predicates of a segment.

    Attributes
    ----------
    ordinal, base, steps
        int32 [attributes]: the ordinal and the recipe of each attribute of joined words.
    head, listed, widths
        int64 and int32: each `_head` in ascending order, and its predicate. ``widths`` has a bit for each width in use.
    """

    predicates: Predicates
    ordinal: Int32s
    base: Int32s
    steps: Int32s
    head: Int64s
    listed: Int32s
    widths: int

    @classmethod
    def of(cls, predicates: Predicates, names: Sequence[str], ordinal: Mapping[str, int]) -> NearTables:
        """Index the predicates that search the attributes ``names``, or none unless each has a `text_recipe`."""
        recipes = [recipe for recipe in map(text_recipe, names) if recipe]
        if not len(names) == len(recipes) <= _MAX_ATTRIBUTES:
            predicates, recipes = Predicates.empty(), []
        side = np.arange(len(predicates.side_start) - 1).repeat(np.diff(predicates.side_start))
        start, stop = predicates.keyword_start[:-1], predicates.keyword_start[1:]
        text, width = np.zeros((2, len(side)), np.int64)
        for at in range(_HEAD_BYTES):  # a head ends with its first word
            more = np.flatnonzero((width == at) & (start + at < stop) & (text & 255 != _SEPARATOR))
            text[more], width[more] = text[more] << 8 | predicates.keywords[start[more] + at], at + 1
        head = _head(predicates.attribute[side // 2].astype(np.int64), width, text)
        _, place, sharing = np.unique(head, return_inverse=True, return_counts=True)
        cost = np.bincount(side, sharing[place] / width**2, 2 * len(predicates.row)).reshape(-1, 2)
        chosen = np.flatnonzero(side % 2 == cost.argmin(axis=1)[side // 2])
        chosen = chosen[np.argsort(head[chosen], kind="stable")]
        return cls(
            predicates,
            np.array([ordinal[recipe.name] for recipe in recipes], np.int32),
            np.array([base_ordinal(recipe, ordinal) for recipe in recipes], np.int32),
            np.array([recipe.steps for recipe in recipes], np.int32),
            head[chosen],
            (side[chosen] // 2).astype(np.int32),
            int(np.bitwise_or.reduce(1 << width[chosen])),
        )


@cache
def no_near_tables() -> NearTables:
    """Return the tables of a segment without ``near`` predicates."""
    return prepared(NearTables.of(Predicates.empty(), [], {}))


@bundle
class NearScratch(NamedTuple):
    """``clock`` (int64 [1]) advances for each string and each test. ``tested`` has each predicate's latest string."""

    words: Words
    clock: Int64s
    tested: Int64s

    @classmethod
    def of(cls, tables: NearTables) -> NearScratch:
        """Allocate the scratch space for a segment."""
        count = len(tables.predicates.row)
        return cls(Words.allocate(MAX_WORDS if count else 0), np.zeros(1, np.int64), np.zeros(count, np.int64))


def _head(attribute: Int64s, width: Int64s, text: Int64s) -> Int64s:
    return (attribute << 3 | width) << 8 * _HEAD_BYTES | text


_compiled_head = inlined(_head)


@kernel
def add_near_truths(tables, scratch, block, has_fields, events, translated):  # type: ignore[no-untyped-def]
    """Add the true predicates of the ``events`` (int32), and return a status. Unless it is `DONE`, nothing is added."""
    near, size, budget = tables.near, translated.size, np.int64(MAX_CANDIDATES)
    before, reads_fields = (size[TERMS], size[ENTRIES]), False
    for base in near.base:
        reads_fields |= base == EVERY_FIELD
        if base != EVERY_FIELD and count_bytes(block, events, base, translated.ordinal) > MAX_TEXT_BYTES:
            return np.int64(DECLINED)
    if reads_fields and not has_fields:
        return np.int64(DECLINED)
    for event in events:
        first, omits_types = size[ENTRIES], reads_fields and has_added_types(block, np.int64(event))
        for term in block.term[block.offsets[event] : block.offsets[event + 1]]:
            start, stop = block.key_offsets[term], block.key_offsets[term + 1]
            for attribute in range(len(near.base) if start < stop and block.keys[start] == TEXT_KIND else 0):
                if _is_read(near.base[attribute], omits_types, block, term, translated):
                    joined = _join_words(tables, scratch, attribute, block.keys, start, stop, translated)
                    if joined[1] >= 0:
                        budget = _test_string(
                            tables, scratch, attribute, joined, np.int64(event), first, budget, translated
                        )
                    if min(joined[1], budget) < 0:
                        size[TERMS], size[ENTRIES] = before
                        return min(joined[1], budget)
    return np.int64(DONE)


@inlined
def _is_read(base, omits_types, block, term, translated):  # type: ignore[no-untyped-def]
    """Return whether one of the block's terms is a value of a base attribute."""
    if base != EVERY_FIELD:
        return translated.attribute[term] == base
    name = block.term_attribute[term]
    start, stop = block.name_offsets[name] + KIND_BYTES, block.name_offsets[name + 1]
    return is_in_value(block.names, start, stop) and not (omits_types and is_type_name(block, name))


@inlined
def _join_words(tables, scratch, attribute, keys, start, stop, translated):  # type: ignore[no-untyped-def]
    """Apply an attribute's steps to a key of the block, in the spare space. Return what `apply_steps` does."""
    to, steps = translated.size[KEY_BYTES], np.int64(tables.near.steps[attribute])
    if not reserve(translated, KEY_BYTES, stop - start):
        return to, np.int64(NO_SPACE)
    stop = copy_bytes(keys, start, stop, translated.keys, to)
    start, stop = apply_steps(tables, scratch, steps, to + KIND_BYTES, stop, translated)
    if steps & STEM and stop >= 0:
        return stem_words(scratch.words, np.int64(tables.near.ordinal[attribute]), start, stop, translated)
    return start, stop


@inlined
def _test_string(tables, scratch, attribute, joined, event, first, budget, translated):  # type: ignore[no-untyped-def]
    """Test the candidates of some joined words. Return the rest of the budget of candidates, or a status."""
    keys, words, clock, tested = translated.keys, scratch.near.words, scratch.near.clock, scratch.near.tested
    near, count, candidates = tables.near, list_words(keys, joined[0], joined[1], np.int64(0), words), 0
    if count > len(words.offset):
        return np.int64(DECLINED)
    string = clock[0] = clock[0] + 1
    for start in words.offset[:count]:
        text = width = np.int64(0)
        while width < _HEAD_BYTES and text & 255 != _SEPARATOR:
            text, width = text << 8 | np.int64(keys[start + width]), width + 1
            head = _compiled_head(attribute, width, text)
            i = lower_bound(near.head, 0, len(near.head), head) if near.widths >> width & 1 else len(near.head)
            while i < len(near.head) and near.head[i] == head:
                predicate, i, budget = np.int64(near.listed[i]), i + 1, budget - 1
                if budget < 0:
                    return np.int64(DECLINED)
                if tested[predicate] == string:
                    continue
                if not candidates:
                    sort_words(keys, count, words)
                if candidates == _FEW_CANDIDATES:
                    status = _test_survivors(tables, scratch, attribute, count, event, first, translated)
                    if status != DECLINED:
                        return budget if status == DONE else status
                candidates, tested[predicate] = candidates + 1, string
                if not _test_predicate(near, scratch, predicate, count, event, first, translated):
                    return np.int64(NO_SPACE)
    return budget


@inlined
def _test_survivors(tables, scratch, attribute, words, event, first, translated):  # type: ignore[no-untyped-def]
    """Test an event's survivors on the sorted ``words`` of one of its strings, and return a status."""
    evaluator, most = np.int64(tables.near_evaluator), np.int64(_MAX_SURVIVORS)
    count = list_survivors(tables, scratch, evaluator, evaluator + 1, event, most, np.int64(0), translated)
    for i in range(count):
        predicate = np.int64(tables.members.place[scratch.survivors.listed[i]])
        is_own = tables.near.predicates.attribute[predicate] == attribute
        if is_own and not _test_predicate(tables.near, scratch, predicate, words, event, first, translated):
            return np.int64(NO_SPACE)
    return np.int64(DECLINED if count == TOO_MANY else DONE)


@kernel
def _test_predicate(near, scratch, predicate, words, event, first, translated):  # type: ignore[no-untyped-def]
    """Add a predicate if it is true for the sorted ``words``. Return whether there was space."""
    scratch.near.clock[0] += 2
    if not is_near(near.predicates, predicate, translated.keys, words, scratch.near.words, scratch.near.clock[0]):
        return True
    return add_truth(event, np.int64(near.predicates.row[predicate]), first, scratch.row_entry, translated)
