"""Merges duplicate subscriptions, which are common where many users subscribe to popular topics.

Two subscriptions are duplicates if they have the same priority and the same sequence of clauses, so that they match the
same events with the same scores. Flat clauses are compared by their literals and weights in any order, and trees in
argument order. Only the first subscription's clauses are kept, and they point to a list of all the ordinals.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from tocsin.index.block.compiler.clauses import Clauses
from tocsin.index.block.format.layout import NO_LEAF, Bools, Int32s, Int64s
from tocsin.index.block.sorting.match_sort import insertion_sort
from tocsin.index.columns.slices import starts_of
from tocsin.index.jit.kernel import inlined, kernel

_INSERTION_LIMIT = 48
"""Clauses of up to this many literals are sorted by insertion sort."""

_MIX = 0x9E3779B97F4A7C15
"""2**64 divided by the golden ratio, the multiplier of Fibonacci hashing."""


class DuplicateLists(NamedTuple):
    """The subscriptions that share each clause.

    Attributes
    ----------
    number
        int32 [clauses]: the clause's list, or -1 if it belongs to one subscription.
    start, ordinal
        int64 [lists + 1], int32: the ordinals in each list, ascending, at least two.
    """

    number: Int32s
    start: Int64s
    ordinal: Int32s


class Bodies(NamedTuple):
    """The clause range and priority of each subscription that has at least one clause.

    Attributes
    ----------
    start
        int64 [bodies + 1]: the first clause.
    ordinal, priority
        int32, int64 [bodies].
    """

    start: Int64s
    ordinal: Int32s
    priority: Int64s

    @classmethod
    def of(cls, clauses: Clauses, priorities: Int64s) -> Bodies:
        """Group the clauses by subscription."""
        ordinal, start = np.unique(clauses.ordinal, return_index=True)
        return cls(np.append(start, len(clauses.ordinal)), ordinal, priorities[ordinal])


def deduplicate_clauses(clauses: Clauses, priorities: Int64s) -> tuple[Clauses, DuplicateLists]:
    """Drop the clauses of subscriptions that duplicate an earlier one; return the rest and their ordinal lists.

    Parameters
    ----------
    clauses
        The clauses of all subscriptions.
    priorities
        int64 [subscriptions]: fixed-point priorities.
    """
    bodies = Bodies.of(clauses, priorities)
    first = _first_equal(clauses, bodies)
    keep = first == np.arange(len(first))
    pos = (np.cumsum(keep) - 1)[first]
    size = np.bincount(pos, minlength=int(keep.sum()))
    ordinal = bodies.ordinal[np.argsort(pos, kind="stable")][np.repeat(size > 1, size)]
    clauses_each = np.diff(bodies.start)
    number = np.repeat(np.where(size > 1, np.cumsum(size > 1) - 1, -1), clauses_each[keep]).astype(np.int32)
    lists = DuplicateLists(number, starts_of(size[size > 1], int((size > 1).sum())), ordinal)
    return _select_clauses(clauses, np.repeat(keep, clauses_each)), lists


def _select_clauses(clauses: Clauses, keep: Bools) -> Clauses:
    """Return the clauses for which ``keep`` is true."""
    lengths, pos = np.diff(clauses.start), np.cumsum(keep) - 1
    literals = np.repeat(keep, lengths)
    trees = {int(pos[clause]): tree for clause, tree in clauses.trees.items() if keep[clause]}
    start = starts_of(lengths[keep], int(keep.sum()))
    return Clauses(clauses.ordinal[keep], start, clauses.literal[literals], clauses.leaf[literals], trees)


def _first_equal(clauses: Clauses, bodies: Bodies) -> Int64s:
    """Return the index of the first body that equals each body, which may be its own."""
    key = clauses.literal.astype(np.int64) << 32 | (clauses.leaf - NO_LEAF)
    _sort_short(clauses.start, key)
    for clause in np.flatnonzero(np.diff(clauses.start) > _INSERTION_LIMIT).tolist():
        key[clauses.start[clause] : clauses.start[clause + 1]].sort()
    first = np.arange(len(bodies.ordinal))
    with_trees = np.unique(np.searchsorted(bodies.start, list(clauses.trees), side="right") - 1)
    is_flat = np.ones(len(first), np.bool_)
    is_flat[with_trees] = False
    slots = np.full(1 << (2 * len(first) | 1).bit_length(), -1, np.int32)
    _find(bodies, clauses.start, key, is_flat, slots, first)
    seen: dict[tuple[object, ...], int] = {}
    body_start, priority = bodies.start.data, bodies.priority.data
    for body in with_trees.tolist():
        identity: list[object] = [priority[body]]
        for clause in range(body_start[body], body_start[body + 1]):
            tree = clauses.trees.get(clause)
            if tree is None:
                identity.append(key[clauses.start[clause] : clauses.start[clause + 1]].tobytes())
            else:
                identity.append(tree.args if tree.mode_score is None else clause)  # equal branches are one object
        first[body] = seen.setdefault(tuple(identity), body)
    return first


@kernel
def _sort_short(start, key):  # type: ignore[no-untyped-def]
    """Insertion-sort the ``key`` (int64) of each short clause; ``start`` is int64 [clauses + 1]."""
    for clause in range(len(start) - 1):
        literals = start[clause + 1] - start[clause]
        if literals <= _INSERTION_LIMIT:
            insertion_sort(key[start[clause] : start[clause + 1]])


@kernel
def _find(bodies, start, key, is_flat, slots, first):  # type: ignore[no-untyped-def]
    """Find the first equal body of each flat body with a linear-probing table, writing ``first`` (int64 [bodies]).

    ``slots`` is int32, all -1, with a power-of-two size. It gets at most half full, so every probe sequence ends.
    """
    mask = np.uint64(len(slots) - 1)
    for body in range(len(first)):
        if not is_flat[body]:
            continue
        slot = (_hash(bodies, start, key, body) >> np.uint64(20)) & mask
        while slots[slot] >= 0 and not _is_equal(bodies, start, key, body, slots[slot]):
            slot = (slot + np.uint64(1)) & mask
        if slots[slot] < 0:
            slots[slot] = body
        first[body] = slots[slot]


@inlined
def _hash(bodies, start, key, body):  # type: ignore[no-untyped-def]
    result = np.uint64(bodies.priority[body]) * np.uint64(_MIX)
    for i in range(start[bodies.start[body]], start[bodies.start[body + 1]]):
        result = (result ^ (result >> np.uint64(29)) ^ np.uint64(key[i])) * np.uint64(_MIX)
    return result


@inlined
def _is_equal(bodies, start, key, body, other):  # type: ignore[no-untyped-def]
    own, others = bodies.start[body], bodies.start[other]
    clauses = bodies.start[body + 1] - own
    equal = bodies.priority[body] == bodies.priority[other] and bodies.start[other + 1] - others == clauses
    shift = start[others] - start[own]
    clause = 0
    while equal and clause < clauses:
        clause += 1
        equal = start[others + clause] - start[own + clause] == shift
    i = start[own]
    while equal and i < start[own + clauses]:
        equal = key[i] == key[i + shift]
        i += 1
    return equal
