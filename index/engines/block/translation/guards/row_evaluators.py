"""Assigns each predicate of a segment to the evaluator that decides it, which is the input for deriving guards."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import numpy as np

from tocsin.index.contract.arrays import Int32s, load_group, read_only
from tocsin.index.contract.engine import Parts
from tocsin.index.engines.block.format.layout import EndpointArrays, PostingArrays, PredicateArrays, ScoreArrays
from tocsin.index.engines.block.translation.guards.derivation import (
    CHEAP,
    NO_GUARDS,
    OPAQUE,
    Guards,
    derive_guards,
    derive_row_guards,
    list_first_members,
)


def number_patterns(parts: Parts, owner: Int32s, first: int) -> tuple[Int32s, int]:
    """Return `StringTables.evaluator` and the number of all evaluators. An attribute's own evaluator takes priority."""
    tests, tested = np.full(len(owner) - 1, -1, np.int32), np.unique(parts["pattern_attribute"])
    tests[tested], cheap = owner[tested], tested[owner[tested] == CHEAP]
    tests[cheap] = np.arange(first, first + len(cheap))
    return tests, first + len(cheap)


def evaluators_of_rows(parts: Parts, rows: PredicateArrays, owner: Int32s, tests: Int32s) -> Int32s:
    """Return the evaluator of each predicate, given that of each attribute and of its patterns."""
    of_values = owner[parts["term_tags"]], owner[rows.exists_attribute]
    of_tests = tests[parts["pattern_attribute"]], owner[parts["needle_attribute"]]
    direct, endpoints = np.concatenate([owner[-1:], *of_values, *of_tests]), load_group(EndpointArrays, parts)
    axes = np.concatenate([endpoints.number_attribute, endpoints.text_attribute, rows.member_attribute])
    ranges = owner[axes[rows.range_ladder]]
    outside = ranges[len(ranges) - (len(rows.outside_start) - 1) :]
    outside[outside == CHEAP] = OPAQUE
    return np.concatenate([direct, direct[list_first_members(rows)], ranges])


def guard_needles(parts: Parts, row_evaluator: Int32s, first_needle: int, sole_row: Int32s) -> Guards:
    """Return `Tables.needle_guards`. They are applied before the sole elements are known."""
    if not len(attribute := read_only(parts, "needle_attribute")):
        return NO_GUARDS
    rows, postings = load_group(PredicateArrays, parts), load_group(PostingArrays, parts)
    owner = np.where(row_evaluator == CHEAP, CHEAP, OPAQUE).astype(np.int32)
    owner[sole_row[sole_row > 0]] = OPAQUE
    first_in, members = first_needle + len(attribute), list_first_members(rows)
    owner[first_needle:first_in] = np.where(owner[first_needle:first_in] == CHEAP, attribute, OPAQUE)
    owner[first_in : first_in + len(members)] = owner[members]
    return derive_guards(rows, postings, load_group(ScoreArrays, parts), owner, int(attribute[-1]) + 1)


def guard_truths(parts: Parts, row_evaluator: Int32s, decided: Iterable[Sequence[int] | Int32s]) -> Guards:
    """Return `SegmentTables.truth_guards`, given the predicates that each evaluator has ``decided``."""
    owner = np.where(row_evaluator == CHEAP, CHEAP, OPAQUE).astype(np.int32)
    for own in decided:
        owner[np.asarray(own, np.int64)] = own
    rows, postings = load_group(PredicateArrays, parts), load_group(PostingArrays, parts)
    return derive_row_guards(rows, postings, load_group(ScoreArrays, parts), owner)
