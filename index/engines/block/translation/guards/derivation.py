"""Derives the guards: the cheap conditions under which an event needs a *member* of an evaluator.

A posting *mentions* a member if it tests or scores one of that member's predicates. The posting's guard is the
conjunction of its access predicate, its secondary predicate and those top-level conjuncts of its match program that
have only cheap literals. If none of a member's guards holds for an event, no posting that mentions it can match,
whatever the evaluator would find. Its predicates can then stay false, and its attribute absent.

Guards are derived from the postings when a segment is first used, so segments do not store them.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from tocsin.index.engines.block.format.layout import (
    ADD,
    INTERVAL,
    LAST,
    LINEAR,
    MATCH_ALL,
    NEGATED,
    POP_LAST,
    PUSH,
    ROW_SHIFT,
    SUM,
    THRESHOLD,
    Bools,
    Int32s,
    Int64s,
    PostingArrays,
    PredicateArrays,
    PredicateOffsets,
    ScoreArrays,
)
from tocsin.index.engines.block.format.posting_offsets import decode_head
from tocsin.index.primitives.columns.slices import slice_indices, starts_of
from tocsin.index.primitives.jit.kernel import bundle, inlined, kernel

CHEAP, OPAQUE = -1, -2
"""Instead of a member: a guard can test the predicate, or it cannot although the predicate needs no evaluator."""

MAX_GUARDS = 256
"""If an evaluator has more guards under one key, the key alone makes it needed. Testing all would cost too much."""

_GUARDS_PER_MEMBER = 4
"""Such guards are kept for listing survivors, unless the evaluator has more than this for each of its members."""

MENTION_WORDS = 5
"""The numbers that `list_mentions` gives for a posting: p, q, the start and the end of its program, and its ref."""

MAX_WORDS = 64
"""A guard leaves out the conjuncts that would make it longer than this."""

MAX_KEY_NEEDLES = 32
"""A guard that requires a list of at most this many needles can be listed under each of them."""


@bundle
class Guards(NamedTuple):
    """The guards of a segment. Each is listed under a *key*: a term or needle that it requires, or else `MATCH_ALL`.

    Attributes
    ----------
    is_unguarded
        bool [evaluators]: whether some posting mentions the evaluator and has nothing cheap to test.
    unguarded_start, unguarded
        int64 [evaluators + 1], int32: the members of each evaluator that such a posting mentions.
    key_start
        int32 [keys + 1]: the first run of each predicate id, up to the largest key.
    run_evaluator, run_start
        int32 [runs], int64 [runs + 1]: the evaluator and the guards of each run. A run without guards always holds.
    begin, end, words
        Each guard is ``words[begin:end]``: literals as in a match program, without intervals or nesting.
    member_start, member
        int64 [guards + 1], int32: the members of the run's evaluator that each guard's posting mentions.
    first_in, first_range
        See `PredicateOffsets`.
    most
        See `MAX_GUARDS`.
    """

    is_unguarded: Bools
    unguarded_start: Int64s
    unguarded: Int32s
    key_start: Int32s
    run_evaluator: Int32s
    run_start: Int64s
    begin: Int64s
    end: Int64s
    words: Int32s
    member_start: Int64s
    member: Int32s
    first_in: int
    first_range: int
    most: int


_NO_INT32S, _NO_INT64S = np.zeros(0, np.int32), np.zeros(0, np.int64)
NO_GUARDS = Guards(
    *(np.zeros(0, np.bool_), _NO_INT64S, _NO_INT32S, _NO_INT32S, _NO_INT32S, _NO_INT64S, _NO_INT64S, _NO_INT64S),
    *(_NO_INT32S, _NO_INT64S, _NO_INT32S, 0, 0, 0),
)
"""Stands in for guards that are never applied."""


@bundle
class _Found(NamedTuple):
    """The pairs of a guard and a member, in posting order. ``size`` counts them and the words, even beyond the space.

    With ``lists_postings``, the words are those of `list_mentions` instead, and every member counts as guarded.
    ``row_member`` is the input, and ``is_key`` tells which predicates can be keys. The arrays from ``guard`` on are
    scratch space: the current posting's guard, the number of members that it mentions followed by those members,
    and the last posting that mentioned each.
    """

    row_member: Int32s
    is_key: Bools
    lists_postings: bool
    is_unguarded: Bools
    size: Int64s
    key: Int64s
    begin: Int64s
    end: Int64s
    words: Int32s
    guard: Int32s
    mentioned: Int32s
    last_posting: Int64s


def derive_guards(
    rows: PredicateArrays,
    postings: PostingArrays,
    scores: ScoreArrays,
    row_member: Int32s,
    evaluator_of: Int32s,
    first_needle: int | None = None,
) -> Guards:
    """Return a segment's guards, given each predicate's member, `CHEAP` or `OPAQUE`, and each member's evaluator.

    With the id of the ``first_needle``, short lists of needles can be keys too.
    """
    first_in, first_range, _, _ = PredicateOffsets.of(rows, postings)
    if not len(evaluator_of):
        return NO_GUARDS._replace(first_in=first_in, first_range=first_range)
    is_key = np.arange(len(row_member)) < first_in
    if has_lists := first_needle is not None and first_needle < first_in < first_range:
        is_short = np.diff(rows.in_start) <= MAX_KEY_NEEDLES
        is_key[first_in:first_range] = is_short & (list_first_members(rows) >= first_needle)
    found = _find_guards(postings, scores, row_member, len(evaluator_of), is_key, lists_postings=False)
    key, begin, end = (column[: found.size[0]] for column in (found.key, found.begin, found.end))
    if has_lists:
        key, copied = _replace_lists(key, rows, first_in)
        begin, end = begin[copied], end[copied]
    member, sizes = key.astype(np.int32), np.bincount(evaluator_of)
    runs, counts, order, is_first = _group_runs(key - member + evaluator_of[member], begin, sizes)
    first = np.flatnonzero(is_first)
    unguarded = np.flatnonzero(found.is_unguarded).astype(np.int32)
    unguarded_counts = np.bincount(evaluator_of[unguarded], minlength=len(sizes))
    return Guards(
        is_unguarded=unguarded_counts > 0,
        unguarded_start=starts_of(unguarded_counts, len(sizes)),
        unguarded=unguarded[evaluator_of[unguarded].argsort(kind="stable")],
        key_start=np.searchsorted(runs >> 32, np.arange((runs >> 32).max(initial=-1) + 2)).astype(np.int32),
        run_evaluator=runs.astype(np.int32),
        run_start=starts_of(counts, len(runs)),
        begin=begin[order[first]],
        end=end[order[first]],
        words=found.words[: found.size[1] if len(order) else 0].copy(),
        member_start=np.append(first, len(order)),
        member=member[order],
        first_in=first_in,
        first_range=first_range,
        most=MAX_GUARDS,
    )


def _group_runs(run: Int64s, begin: Int64s, sizes: Int64s) -> tuple[Int64s, Int64s, Int64s, Bools]:
    """Sort the pairs of a guard and a member by their ``run``. ``sizes`` counts the members of each evaluator.

    Return the distinct runs, the number of guards that each keeps, the kept pairs in order, and which of them is the
    first of its guard. The pairs of one guard are adjacent in a run, and no other guard has their ``begin``.
    """
    order = run.argsort(kind="stable")
    run, begin = run[order], begin[order]
    starts_run, is_first = np.ones((2, len(run)), np.bool_)
    starts_run[1:] = run[1:] != run[:-1]
    is_first[1:] = starts_run[1:] | (begin[1:] != begin[:-1])
    runs, place = run[starts_run], starts_run.cumsum() - 1
    counts = np.bincount(place[is_first], minlength=len(runs))
    counts[counts > np.maximum(_GUARDS_PER_MEMBER * sizes[runs.astype(np.int32)], MAX_GUARDS)] = 0
    is_kept = counts[place] > 0
    return runs, counts, order[is_kept], is_first[is_kept]


def list_first_members(rows: PredicateArrays) -> Int32s:
    """Return the id of the first term or needle of each ``in`` predicate, or `MATCH_ALL` if it has none."""
    return 1 + np.where(np.diff(rows.in_start) > 0, np.append(rows.in_term, -1)[rows.in_start[:-1]], -1)


def _replace_lists(key: Int64s, rows: PredicateArrays, first_in: int) -> tuple[Int64s, Int64s]:
    """Repeat each guard whose key is a list under each of its members. Return the keys, and the guard of each."""
    listed, others = np.flatnonzero(key >> 32 >= first_in), np.flatnonzero(key >> 32 < first_in)
    lists = (key[listed] >> 32) - first_in
    lengths = rows.in_start[lists + 1] - rows.in_start[lists]
    members, listed = 1 + rows.in_term[slice_indices(rows.in_start[lists], lengths)], listed.repeat(lengths)
    return np.append(key[others], members.astype(np.int64) << 32 | key[listed] & 0xFFFFFFFF), np.append(others, listed)


def list_mentions(
    postings: PostingArrays, scores: ScoreArrays, row_member: Int32s, members: int
) -> tuple[Int64s, Int32s]:
    """Return each pair of a member and a posting that mentions it. The latter is int32 [pairs, `MENTION_WORDS`]."""
    found = _find_guards(postings, scores, row_member, members, np.zeros(0, np.bool_), lists_postings=True)
    return found.key, found.words.reshape(-1, MENTION_WORDS)[found.begin // MENTION_WORDS]


def _find_guards(
    postings: PostingArrays,
    scores: ScoreArrays,
    row_member: Int32s,
    members: int,
    is_key: Bools,
    lists_postings: bool,
) -> _Found:
    is_unguarded, size = np.zeros(members, np.bool_), np.zeros(2, np.int64)
    for _ in range(2):  # the first pass finds the unguarded members, and bounds on the sizes
        key, begin, end = np.empty((3, size[0]), np.int64)
        words, size = np.empty(size[1], np.int32), np.zeros(2, np.int64)
        scratch = np.empty(MAX_WORDS, np.int32), np.zeros(members + 1, np.int32), np.full(members, -1)
        found = _Found(row_member, is_key, lists_postings, is_unguarded, size, key, begin, end, words, *scratch)
        if not is_unguarded.all():
            _list_guards(postings, scores, found)
    return found


@kernel
def _list_guards(postings, scores, found):  # type: ignore[no-untyped-def]
    slots = len(postings.group_start) - 1
    for slot in range(slots + 1):  # the shared groups come last
        p = slot % len(found.row_member) if slot < slots else MATCH_ALL
        stop = postings.group_start[slot + 1] if slot < slots else len(postings.group_second)
        for group in range(postings.group_start[slot], stop):
            word, q = np.int64(postings.group_word[group]), np.int64(postings.group_second[group])
            for posting in range(postings.group_record[group], postings.group_record[group + 1]):
                kind, k, end, word = decode_head(np.int64(postings.record_head[posting]), postings.words, word)
                found.mentioned[0] = 0
                length = _read_conjuncts(posting, p, q, postings.words, k, end, found)
                if kind > LINEAR:
                    _read_score_program(posting, postings.words[end], scores, found)
                if found.lists_postings:
                    found.guard[0], found.guard[1], found.guard[2], found.guard[3] = p, q, k, end
                    found.guard[4], length = postings.record_owner[posting], MENTION_WORDS
                if found.mentioned[0]:
                    _add_guard(length, found)


@kernel
def _read_conjuncts(posting, p, q, words, k, end, found):  # type: ignore[no-untyped-def]
    """Note the members of a posting's predicates, write its guard to ``found.guard``, and return the length."""
    n = 0
    for row in (np.int64(p), q):
        if row != MATCH_ALL and _mention(posting, row, found):
            found.guard[n], n = row << ROW_SHIFT | LAST, n + 1
    kept, depth, is_cheap = n, 0, True
    while k < end:
        word, k = np.int64(words[k]), k + 1
        if word == PUSH:
            k, depth, is_cheap = k + 1, depth + 1, False
            continue
        if word < 0:
            depth -= 1
        else:
            is_cheap &= _mention(posting, word >> ROW_SHIFT, found) and n < MAX_WORDS
            k += 3 if word & INTERVAL else 0
            if is_cheap:
                found.guard[n], n = word, n + 1
        if depth == 0 and (word == POP_LAST or (word >= 0 and word & LAST)):
            kept = n = n if is_cheap else kept
            is_cheap = True
    return kept


@kernel
def _read_score_program(posting, clause, scores, found):  # type: ignore[no-untyped-def]
    """Note the members of the literals and leaves of a score program, which a match program may not have."""
    program, scoring = scores.score_program, scores.clause_scoring[clause]
    k = scores.score_start[clause] + (4 if scoring == THRESHOLD else 0)
    while k < scores.score_start[clause + 1]:
        if scoring != SUM:
            word, k = program[k], k + (3 if program[k] == ADD else 1)
            if word < 0:
                continue
            _mention(posting, np.int64(word >> 1), found)
        leaf, k = program[k], k + 1
        if leaf >= 0 and scores.leaf_start[leaf] < scores.leaf_start[leaf + 1]:
            _mention(posting, 1 + np.int64(scores.leaf_term[scores.leaf_start[leaf]]), found)


@inlined
def _mention(posting, row, found):  # type: ignore[no-untyped-def]
    """Note a predicate's member, and return whether the predicate is cheap."""
    member = found.row_member[row]
    if member >= 0 and found.last_posting[member] != posting:
        found.last_posting[member] = posting
        found.mentioned[0] += 1
        found.mentioned[found.mentioned[0]] = member
    return member == CHEAP


@kernel
def _add_guard(length, found):  # type: ignore[no-untyped-def]
    """Add ``found.guard[:length]`` for each mentioned member. The first key is the most selective one."""
    key, guard, first = np.int64(MATCH_ALL), found.guard, found.size[0]
    for i in range(length - 1, -1, -1):
        is_alone = guard[i] & (LAST | NEGATED) == LAST and (i == 0 or guard[i - 1] & LAST)
        if is_alone and not found.lists_postings and found.is_key[guard[i] >> ROW_SHIFT]:
            key = np.int64(guard[i] >> ROW_SHIFT)
    for member in found.mentioned[1 : 1 + found.mentioned[0]]:
        found.is_unguarded[member] |= length == 0
        if not found.is_unguarded[member]:
            n, found.size[0] = found.size[0], found.size[0] + 1
            if n < len(found.key):
                found.key[n], found.begin[n], found.end[n] = (
                    key << 32 | member,
                    found.size[1],
                    found.size[1] + length,
                )
    if found.size[0] > first:
        for i in range(length if found.size[1] + length <= len(found.words) else 0):
            found.words[found.size[1] + i] = guard[i]
        found.size[1] += length
