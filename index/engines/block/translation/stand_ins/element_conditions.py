"""Stands in for the evaluators of ``element`` predicates, by testing each element against its event's survivors.

A condition is a subscription of the nested index, so the match programs of its postings decide it. That needs only the
element's terms if the condition is *plain*: it has only lists, ranges and ``exists`` on the element's own attributes.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

import numpy as np

from tocsin.index.contract.arrays import Bools, Int32s, Int64s, load_group
from tocsin.index.contract.engine import Parts
from tocsin.index.engines.block.format.layout import PostingArrays, PredicateArrays, ScoreArrays, Sizes
from tocsin.index.engines.block.matching.chunks.term_lookup import TermTables, look_up_terms
from tocsin.index.engines.block.matching.chunks.translated_block import ENTRIES, KEY_BYTES, TERMS, reserve
from tocsin.index.engines.block.translation.entries.appending import DECLINED, DONE, NO_SPACE, add_truth, copy_term
from tocsin.index.engines.block.translation.guards.checks import TOO_MANY, list_survivors
from tocsin.index.engines.block.translation.guards.derivation import CHEAP, OPAQUE, list_first_members, list_mentions
from tocsin.index.engines.block.translation.guards.facts import Facts, forget_terms, note_terms
from tocsin.index.engines.block.translation.guards.members import assign_rows
from tocsin.index.engines.block.translation.guards.programs import Programs, may_match
from tocsin.index.engines.block.translation.side_indexes.elements import find_field, is_below
from tocsin.index.engines.block.translation.side_indexes.nested import PATH
from tocsin.index.events.block_arrays import OBJECT, UNKNOWN
from tocsin.index.events.name_table import NameTable, seeded_table
from tocsin.index.primitives.columns.slices import slice_indices
from tocsin.index.primitives.columns.terms import Dictionary, bytes_value
from tocsin.index.primitives.jit.kernel import bundle, inlined, kernel
from tocsin.schemas.expression import SELF

SPARE_TESTS, TESTS_PER_ELEMENT = 4096, 16
"""The nested index is faster if a block needs more tests than the first number, plus the second for each element."""

_OF_PATH, _NOT_PLAIN = range(2)
"""The predicates of the nested index that `list_mentions` looks for. Every posting has one of the first kind."""


@bundle
class Conditions(NamedTuple):
    """The conditions of a segment's ``element`` predicates.

    Attributes
    ----------
    evaluator
        The first of their evaluators, or -1 if the kernel cannot stand in.
    names, self_name, terms, first_in, match_depth
        The nested index: its attributes, the ordinal of `SELF` or -1, and its other tables and sizes.
    path_row
        int32 [the segment's attributes]: the nested id of the predicate that an element is at this path, or 0.
    programs, is_plain
        The postings of each condition, and bool [conditions].
    spare_tests
        See `SPARE_TESTS`.
    """

    evaluator: int
    names: NameTable
    self_name: int
    terms: TermTables
    first_in: int
    match_depth: int
    path_row: Int32s
    programs: Programs
    is_plain: Bools
    spare_tests: int

    @classmethod
    def of(cls, evaluator: int, parts: Parts, ordinal: Mapping[str, int]) -> Conditions:
        """Derive the tables from the arrays of the nested index. ``ordinal`` has the enclosing segment's names."""
        names = [str(bytes_value(key)) for key in Dictionary.of(parts, "attribute").keys]
        rows, postings = load_group(PredicateArrays, parts), load_group(PostingArrays, parts)
        kinds, sizes = _classify_rows(parts, rows, names), Sizes(*parts["sizes"].tolist())
        kind, posting = list_mentions(postings, load_group(ScoreArrays, parts), kinds, 2)
        place, condition = _resolve_refs(posting[:, -1], postings)
        is_plain, is_own = np.ones(sizes.subscriptions, np.bool_), kind[place] == _OF_PATH
        is_plain[condition[~is_own]] = False
        programs = Programs.of(rows, postings, condition[is_own], posting[place[is_own]], len(is_plain), range(0))
        terms, path_row = Dictionary.of(parts, "term"), np.zeros(len(ordinal), np.int32)
        for term in np.flatnonzero(kinds[1 : 1 + len(terms.tags)] == _OF_PATH).tolist():
            path_row[ordinal[str(bytes_value(terms.keys[term]))]] = 1 + term
        return cls(
            evaluator,
            seeded_table(names, 0),
            names.index(SELF) if SELF in names else -1,
            TermTables.of(parts, len(names)),
            programs.first_range - (len(rows.in_start) - 1),
            sizes.match_depth,
            path_row,
            programs,
            is_plain,
            SPARE_TESTS,
        )

    @classmethod
    def without_elements(cls, names: NameTable, terms: TermTables, programs: Programs) -> Conditions:
        """Return tables that are never read. The arguments only give them their types."""
        return cls(-1, names, -1, terms, 0, 0, np.zeros(0, np.int32), programs, np.zeros(0, np.bool_), 0)


def _classify_rows(parts: Parts, rows: PredicateArrays, names: list[str]) -> Int32s:
    """Return `_OF_PATH`, `_NOT_PLAIN` or `CHEAP` for each predicate of the nested index."""
    of_names = (_OF_PATH if name == PATH else _NOT_PLAIN if name.startswith("\0") else CHEAP for name in names)
    kinds = assign_rows(parts, rows, np.array([*of_names, CHEAP], np.int32), parts["pattern_attribute"])  # type: ignore[arg-type]
    first_string = 1 + len(parts["term_tags"]) + len(rows.exists_attribute)
    first_in, members = (
        first_string + len(parts["pattern_attribute"]) + len(parts["needle_attribute"]),
        list_first_members(rows),
    )
    kinds[first_string:first_in] = kinds[kinds == OPAQUE] = _NOT_PLAIN
    kinds[first_in : first_in + len(members)] = kinds[members]
    return kinds


def _resolve_refs(ref: Int32s, postings: PostingArrays) -> tuple[Int64s, Int64s]:
    """Return the pairs of the place of a ref and an ordinal that it stands for."""
    single, listed = np.flatnonzero(ref >= 0), np.flatnonzero(ref < 0)
    start = postings.owner_list_start[-1 - ref[listed]]
    lengths = postings.owner_list_start[-ref[listed]] - start
    refs = np.append(ref[single], postings.owner_list[slice_indices(start, lengths)])
    return np.append(single, listed.repeat(lengths)), refs.astype(np.int64) >> 1


def allocate_facts(conditions: Conditions) -> Facts:
    """Allocate one thread's facts about an element."""
    return Facts.allocate(conditions.first_in, 0, conditions.programs.rows)


@kernel
def add_element_truths(tables, scratch, block, events, translated):  # type: ignore[no-untyped-def]
    """Add the true predicates of the ``events`` (int32), and return a status. Unless it is `DONE`, nothing is added."""
    size, budget = translated.size, np.int64(tables.conditions.spare_tests)
    before = size[TERMS], size[KEY_BYTES], size[ENTRIES]
    for event in events:
        budget = _test_event(tables, scratch, block, np.int64(event), budget, translated)
        if budget < 0:
            size[TERMS], size[KEY_BYTES], size[ENTRIES] = before
            return budget
    return np.int64(DONE)


@inlined
def _test_event(tables, scratch, block, event, budget, translated):  # type: ignore[no-untyped-def]
    """Add an event's true predicates. Return the rest of the ``budget`` of tests, or a status."""
    conditions, members, listed, nodes = tables.conditions, tables.members, scratch.survivors.listed, block.nodes
    first = np.int64(conditions.evaluator)
    count = list_survivors(
        tables, scratch, first, np.int64(tables.leader_stop[first]), event, budget // 4, np.int64(0), translated
    )
    if count == TOO_MANY:
        return np.int64(DECLINED)
    for member in listed[:count]:
        if not conditions.is_plain[members.place[member]]:
            return np.int64(DECLINED)
    true, stop = np.int64(0), np.int64(nodes.start[event + 1])
    for node in range(nodes.start[event], stop):
        if nodes.term[node] == UNKNOWN:
            return np.int64(DECLINED)
        path = translated.ordinal[nodes.attribute[node]]
        if (
            true < count
            and path >= 0
            and conditions.path_row[path]
            and (nodes.term[node] >= 0 or nodes.term[node] == OBJECT)
        ):
            budget += TESTS_PER_ELEMENT - (count - true)
            if budget < 0:
                return np.int64(DECLINED)
            true = _test_element(tables, scratch, block, np.int64(node), stop, true, count, translated)
            if true < 0:
                return true
    for member in listed[:true]:
        row = np.int64(members.row[member - members.first_record])
        if not add_truth(event, row, translated.size[ENTRIES], scratch.row_entry, translated):
            return np.int64(NO_SPACE)
    return budget


@kernel
def _test_element(tables, scratch, block, node, stop, true, count, translated):  # type: ignore[no-untyped-def]
    """Test the element at a node against the survivors from ``true`` to ``count``, and move those that hold forward.

    Return the new number of true survivors, or a status. The element's terms are in the block only meanwhile.
    """
    conditions, facts, listed, size = (
        tables.conditions,
        scratch.element_facts,
        scratch.survivors.listed,
        translated.size,
    )
    first, key_bytes = size[TERMS], size[KEY_BYTES]
    if not (
        _copy_values(conditions, block, node, stop, translated) and reserve(translated, ENTRIES, size[TERMS] - first)
    ):
        return np.int64(NO_SPACE)
    look_up_terms(conditions.terms, translated, first, size[TERMS])
    terms = translated.log_term[size[ENTRIES] : size[ENTRIES] + size[TERMS] - first]
    for i in range(len(terms)):
        terms[i] = first + i
    path_row = conditions.path_row[translated.ordinal[block.nodes.attribute[node]]]
    note_terms(facts, terms, translated)
    facts.is_set[path_row] = 1
    for i in range(true, count):
        condition = np.int64(tables.members.place[listed[i]])
        if may_match(conditions.programs, condition, facts, scratch.frames, terms, translated):
            listed[i], listed[true] = listed[true], listed[i]
            true += 1
    facts.is_set[path_row] = 0
    forget_terms(facts, terms, translated)
    size[TERMS], size[KEY_BYTES] = first, key_bytes
    return true


@inlined
def _copy_values(conditions, block, node, stop, translated):  # type: ignore[no-untyped-def]
    """Append the terms of the element at a node, under their nested ordinals. Return whether there was space."""
    nodes, path = block.nodes, block.nodes.attribute[node]
    for own in range(node, stop if nodes.term[node] == OBJECT else node + 1):
        if own > node and not is_below(block, nodes.attribute[own], path):
            break
        term = nodes.term[own]
        if term < 0:
            continue
        name = find_field(conditions.names, block, nodes.attribute[own], path) if own > node else conditions.self_name
        if name >= 0:
            length = block.key_offsets[term + 1] - block.key_offsets[term]
            if not (reserve(translated, TERMS, 1) & reserve(translated, KEY_BYTES, length)):
                return False
            copy_term(name, block.keys, block.key_offsets, term, translated)
    return True
