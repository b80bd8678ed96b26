"""Guards: the cheap conditions under which an event needs an evaluator.

A posting *mentions* an evaluator if it tests or scores one of that evaluator's predicates. The posting's guard is the
conjunction of its access predicate, its secondary predicate and those top-level conjuncts of its match program that
have only cheap literals. If none of an evaluator's guards holds for an event, no posting that mentions it can match,
whatever the evaluator would find. Its predicates can then stay false, and its attributes absent.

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
from tocsin.index.engines.block.translation.guards.facts import forget_terms, is_true, note_hits, note_terms
from tocsin.index.engines.block.translation.guards.stamps import CALLED, NEEDED
from tocsin.index.primitives.columns.lower_bound import lower_bound
from tocsin.index.primitives.columns.slices import slice_indices, starts_of
from tocsin.index.primitives.jit.kernel import bundle, inlined, kernel

CHEAP, OPAQUE = -1, -2
"""Instead of an evaluator: a guard can test the predicate, or it cannot although the predicate needs no evaluator."""

MAX_GUARDS = 256
"""If an evaluator has more guards under one key, the key alone stands for them. Testing all would cost too much."""

MAX_ROW_GUARDS = 8
"""A predicate with more guards than this counts as unguarded."""

MAX_WORDS = 64
"""A guard leaves out the conjuncts that would make it longer than this."""

MAX_KEY_NEEDLES = 32
"""A guard that requires a list of at most this many needles can be listed under each of them."""

_VISITED = 2
"""In `Facts.is_set`: the predicate is true, and its guards have been tested."""


@bundle
class Guards(NamedTuple):
    """The guards of a segment. Each is listed under a *key*: a term or needle that it requires, or else `MATCH_ALL`.

    Attributes
    ----------
    is_unguarded
        bool [evaluators]: whether some posting mentions the evaluator and has nothing cheap to test.
    key_start
        int32 [keys + 1]: the first run of each predicate id, up to the largest key.
    run_evaluator, run_start
        int32 [runs], int64 [runs + 1]: the evaluator and the guards of each run. A run without guards always holds.
    begin, end, words
        Each guard is ``words[begin:end]``: literals as in a match program, without intervals or nesting.
    first_in, first_range
        See `PredicateOffsets`.
    """

    is_unguarded: Bools
    key_start: Int32s
    run_evaluator: Int32s
    run_start: Int64s
    begin: Int64s
    end: Int64s
    words: Int32s
    first_in: int
    first_range: int


_NO_INT32S, _NO_INT64S = np.zeros(0, np.int32), np.zeros(0, np.int64)
NO_GUARDS = Guards(np.zeros(0, np.bool_), _NO_INT32S, _NO_INT32S, _NO_INT64S, _NO_INT64S, _NO_INT64S, _NO_INT32S, 0, 0)
"""Stands in for guards that are never applied."""


@bundle
class _Found(NamedTuple):
    """The guards in posting order. ``size`` has the numbers of guards and of words, even of those that did not fit.

    With ``lists_postings``, the words are those of `list_mentions` instead, and every evaluator counts as guarded.
    ``row_evaluator`` is the input, and ``is_key`` tells which predicates can be keys. The arrays from ``guard`` on are
    scratch space: the current posting's guard, the number of evaluators that it mentions followed by those evaluators,
    and the last posting that mentioned each.
    """

    row_evaluator: Int32s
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
    row_evaluator: Int32s,
    evaluators: int,
    first_needle: int | None = None,
) -> Guards:
    """Return a segment's guards. ``row_evaluator`` has each predicate's evaluator, `CHEAP` or `OPAQUE`.

    With the id of the ``first_needle``, short lists of needles can be keys too.
    """
    first_in, first_range, _, _ = PredicateOffsets.of(rows, postings)
    is_key = np.arange(len(row_evaluator)) < first_in
    if has_lists := first_needle is not None and evaluators and first_needle < first_in < first_range:
        is_short = np.diff(rows.in_start) <= MAX_KEY_NEEDLES
        is_key[first_in:first_range] = is_short & (list_first_members(rows) >= first_needle)
    found = _find_guards(postings, scores, row_evaluator, evaluators, is_key, lists_postings=False)
    is_unguarded, size, key, begin, end, words = found[3:9]
    key = key[: size[0]]
    if has_lists:
        key, copied = _replace_lists(key, rows, first_in)
        begin, end = begin[copied], end[copied]
    order = np.argsort(key, kind="stable")
    runs, counts = np.unique(key[order], return_counts=True)
    order = order[np.repeat(counts <= MAX_GUARDS, counts)]
    key_start = np.searchsorted(runs >> 32, np.arange((runs >> 32).max(initial=-1) + 2)).astype(np.int32)
    run_start = starts_of(np.where(counts <= MAX_GUARDS, counts, 0), len(runs))
    kept = words[: size[1] if len(order) else 0].copy()
    return Guards(
        is_unguarded, key_start, runs.astype(np.int32), run_start, begin[order], end[order], kept, first_in, first_range
    )


def derive_row_guards(rows: PredicateArrays, postings: PostingArrays, scores: ScoreArrays, owner: Int32s) -> Guards:
    """Return guards without keys, whose runs are numbered by predicate. ``owner`` has its own id for a guarded one."""
    first_in, first_range, _, _ = PredicateOffsets.of(rows, postings)
    found = _find_guards(postings, scores, owner, first_in, np.zeros(len(owner), np.bool_), lists_postings=False)
    row = found.key[: found.size[0]]
    counts = np.bincount(row, minlength=first_in)
    counts[counts > MAX_ROW_GUARDS] = 0
    order = np.argsort(row, kind="stable")
    order = order[counts[row[order]] > 0]
    guards = NO_GUARDS._replace(run_start=starts_of(counts, first_in), first_in=first_in, first_range=first_range)
    return guards._replace(begin=found.begin[order], end=found.end[order], words=found.words)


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
    postings: PostingArrays, scores: ScoreArrays, row_evaluator: Int32s, evaluators: int
) -> tuple[Int64s, Int32s]:
    """Return each pair of an evaluator and a posting that mentions it: p, q, and the offsets of its match program."""
    found = _find_guards(postings, scores, row_evaluator, evaluators, np.zeros(0, np.bool_), lists_postings=True)
    return found.key, found.words.reshape(-1, 4)[found.begin // 4]


def _find_guards(
    postings: PostingArrays,
    scores: ScoreArrays,
    row_evaluator: Int32s,
    evaluators: int,
    is_key: Bools,
    lists_postings: bool,
) -> _Found:
    is_unguarded, size = np.zeros(evaluators, np.bool_), np.zeros(2, np.int64)
    for _ in range(2):  # the first pass finds the unguarded evaluators, and bounds on the sizes
        key, begin, end = np.empty((3, size[0]), np.int64)
        words, size = np.empty(size[1], np.int32), np.zeros(2, np.int64)
        scratch = np.empty(MAX_WORDS, np.int32), np.zeros(evaluators + 1, np.int32), np.full(evaluators, -1)
        found = _Found(row_evaluator, is_key, lists_postings, is_unguarded, size, key, begin, end, words, *scratch)
        if not is_unguarded.all():
            _list_guards(postings, scores, found)
    return found


@kernel
def _list_guards(postings, scores, found):  # type: ignore[no-untyped-def]
    slots = len(postings.group_start) - 1
    for slot in range(slots + 1):  # the shared groups come last
        p = slot % len(found.row_evaluator) if slot < slots else MATCH_ALL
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
                    found.guard[0], found.guard[1], found.guard[2], found.guard[3], length = p, q, k, end, 4
                if found.mentioned[0]:
                    _add_guard(length, found)


@kernel
def _read_conjuncts(posting, p, q, words, k, end, found):  # type: ignore[no-untyped-def]
    """Note the evaluators of a posting's predicates, write its guard to ``found.guard``, and return the length."""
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
    """Note the evaluators of the literals and leaves of a score program, which a match program may not have."""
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
    """Note a predicate's evaluator, and return whether the predicate is cheap."""
    evaluator = found.row_evaluator[row]
    if evaluator >= 0 and found.last_posting[evaluator] != posting:
        found.last_posting[evaluator] = posting
        found.mentioned[0] += 1
        found.mentioned[found.mentioned[0]] = evaluator
    return evaluator == CHEAP


@kernel
def _add_guard(length, found):  # type: ignore[no-untyped-def]
    """Add ``found.guard[:length]`` for each mentioned evaluator. The first key is the most selective one."""
    key, guard, first = np.int64(MATCH_ALL), found.guard, found.size[0]
    for i in range(length - 1, -1, -1):
        is_alone = guard[i] & (LAST | NEGATED) == LAST and (i == 0 or guard[i - 1] & LAST)
        if is_alone and not found.lists_postings and found.is_key[guard[i] >> ROW_SHIFT]:
            key = np.int64(guard[i] >> ROW_SHIFT)
    for evaluator in found.mentioned[1 : 1 + found.mentioned[0]]:
        found.is_unguarded[evaluator] |= length == 0
        if not found.is_unguarded[evaluator]:
            n, found.size[0] = found.size[0], found.size[0] + 1
            if n < len(found.key):
                found.key[n], found.begin[n], found.end[n] = (
                    key << 32 | evaluator,
                    found.size[1],
                    found.size[1] + length,
                )
    if found.size[0] > first:
        for i in range(length if found.size[1] + length <= len(found.words) else 0):
            found.words[found.size[1] + i] = guard[i]
        found.size[1] += length


@kernel
def apply_guards(tables, scratch, translated, first, stop, count):  # type: ignore[no-untyped-def]
    """Mark the evaluators as needed that an event calls for or that have no triggers, if one of their guards holds.

    The event has the entries ``first`` to ``stop`` of the log. Evaluators without triggers are appended to the
    ``count`` in ``scratch.called``, and the new number is returned.
    """
    guards, facts, state, terms = tables.guards, scratch.facts, scratch.state, translated.log_term[first:stop]
    called, needed = scratch.clock[0] + CALLED, scratch.clock[0] + NEEDED
    note_terms(facts, terms, translated)
    for term in terms:
        note_hits(facts, translated.hit_row, translated.hit_start[term], translated.hit_stop[term])
    for i in range(-1, 2 * len(terms) + facts.hits[0]):
        key = _find_key(i, facts, terms, translated)
        if key + 1 >= len(guards.key_start) or facts.is_set[key] == _VISITED:
            continue
        facts.is_set[key] = _VISITED
        for run in range(guards.key_start[key], guards.key_start[key + 1]):
            evaluator = guards.run_evaluator[run]
            is_new = state[evaluator] < called
            is_open = state[evaluator] == called or (is_new and tables.is_untriggered[evaluator])
            if is_open and run_holds(guards, run, tables.rows, facts, terms, translated):
                if is_new:
                    scratch.called[count] = evaluator
                    count += 1
                state[evaluator] = needed
    forget_terms(facts, terms, translated)
    return count


@kernel
def is_needed(guards, evaluator, rows, facts, terms, translated):  # type: ignore[no-untyped-def]
    """Return whether one of an evaluator's guards holds for the event whose ``terms`` have just been noted."""
    for i in range(-1, 2 * len(terms)):
        key = _find_key(i, facts, terms, translated)
        if key + 1 < len(guards.key_start) and facts.is_set[key] != _VISITED:
            facts.is_set[key], stop = _VISITED, guards.key_start[key + 1]
            run = lower_bound(guards.run_evaluator, guards.key_start[key], stop, evaluator)
            is_listed = run < stop and guards.run_evaluator[run] == evaluator
            if is_listed and run_holds(guards, np.int64(run), rows, facts, terms, translated):
                return True
    return False


@inlined
def _find_key(i, facts, terms, translated):  # type: ignore[no-untyped-def]
    """Return one of an event's true predicates: `MATCH_ALL` at -1, then two for each term, and then the hits."""
    if i < 0:
        return np.int64(MATCH_ALL)
    if i >= 2 * len(terms):
        return np.int64(facts.hits[1 + i - 2 * len(terms)])
    return np.int64(translated.exists_row[terms[i >> 1]] if i & 1 else translated.term_row[terms[i >> 1]])


@inlined
def run_holds(guards, run, rows, facts, terms, translated):  # type: ignore[no-untyped-def]
    """Return whether one of a run's guards holds for the event whose ``terms`` have been noted."""
    for guard in range(guards.run_start[run], guards.run_start[run + 1]):
        if _holds(guards, guard, rows, facts, terms, translated):
            return True
    return guards.run_start[run] == guards.run_start[run + 1]


@inlined
def _holds(guards, guard, rows, facts, terms, translated):  # type: ignore[no-untyped-def]
    union = False
    for word in guards.words[guards.begin[guard] : guards.end[guard]]:
        row = np.int64(word >> ROW_SHIFT)
        union = union or is_true(row, guards.first_range, rows, facts, terms, translated) != (word & NEGATED != 0)
        if word & LAST:
            if not union:
                return False
            union = False
    return True
