"""Drops the pending pairs of a value and a pattern whose answer cannot change a result, so that RE2 need not run.

Guards know only the cheap predicates. Once all else is known, the whole match program of each posting that mentions a
pattern can be run, with every unconfirmed test as the program would like it. If no posting matches even so, the pattern
may stay false.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from tocsin.index.engines.block.format.layout import (
    INTERVAL,
    LAST,
    NEGATED,
    POP_LAST,
    PUSH,
    ROW_SHIFT,
    Int32s,
    Int64s,
    PostingArrays,
    PredicateArrays,
    ScoreArrays,
)
from tocsin.index.engines.block.matching.chunks.translated_block import EVENTS, PENDING, TERMS
from tocsin.index.engines.block.translation.guards.derivation import OPAQUE, list_mentions
from tocsin.index.engines.block.translation.guards.facts import forget_terms, is_outside, is_true, note_hits, note_terms
from tocsin.index.engines.block.translation.strings.string_tests import StringTables
from tocsin.index.primitives.columns.slices import starts_of
from tocsin.index.primitives.jit.kernel import bundle, inlined, kernel

MAX_POSTINGS = 64
"""A pattern, or a bucket of patterns, that more postings mention is always confirmed."""

_NEEDED = 1 << 30
"""Marks the term of a pending pair that has to be confirmed."""


@bundle
class Mentions(NamedTuple):
    """The postings that mention each pattern.

    Attributes
    ----------
    start, posting
        int64 [patterns + buckets + 1] and int32: the postings of each pattern, and then those of each bucket. Each has
        four numbers: p, q, and the start and end of its program in ``words``. An empty list stands for too many.
    """

    start: Int64s
    posting: Int32s
    words: Int32s

    @classmethod
    def of(cls, rows: PredicateArrays, postings: PostingArrays, scores: ScoreArrays, strings: StringTables) -> Mentions:
        """Derive the lists from a segment's postings."""
        bucket = strings.patterns.prefilter.bucket
        if not len(bucket):
            return cls(np.zeros(1, np.int64), np.zeros(0, np.int32), postings.words)
        pattern_of = np.full(len(postings.shared_start) - 1, OPAQUE, np.int32)
        pattern_of[strings.first_pattern : strings.first_needle] = np.arange(len(bucket))
        pattern, posting = list_mentions(postings, scores, pattern_of, len(bucket))
        owner = np.concatenate([pattern, len(bucket) + bucket[pattern]])
        counts = np.bincount(owner, minlength=len(bucket) + bucket.max() + 1)
        kept = np.flatnonzero(counts[owner] <= MAX_POSTINGS)
        kept = kept[np.argsort(owner[kept], kind="stable")] % max(len(pattern), 1)
        start = starts_of(np.where(counts <= MAX_POSTINGS, counts, 0), len(counts))
        return cls(start, posting[kept].ravel(), postings.words)


@kernel
def drop_irrelevant(tables, scratch, translated):  # type: ignore[no-untyped-def]
    """Drop pending pairs from a finished block that has the results of all its evaluators."""
    size, pending_term, first_pending = translated.size, translated.pending_term, translated.derived_first
    count = size[PENDING]
    first_pending[: size[TERMS]] = -1
    for pair in range(count - 1, -1, -1):  # the pairs of a term are adjacent
        first_pending[pending_term[pair]] = pair
    for event in range(size[EVENTS]):
        terms = translated.term[translated.offsets[event] : translated.offsets[event + 1]]
        is_noted = False
        for term in terms:
            at = np.int64(first_pending[term])
            while 0 <= at < count and pending_term[at] & ~_NEEDED == term:
                if not pending_term[at] & _NEEDED:
                    if not is_noted:
                        _note_event(scratch.facts, terms, translated)
                        is_noted, scratch.verdicts[0] = True, scratch.verdicts[0] + 2
                    if _may_matter(tables, scratch, np.int64(translated.pending_test[at]), terms, translated):
                        pending_term[at] |= _NEEDED
                at += 1
        if is_noted:
            forget_terms(scratch.facts, terms, translated)
    n = 0
    for pair in range(count):
        if pending_term[pair] & _NEEDED:
            pending_term[n], translated.pending_test[n] = pending_term[pair] & ~_NEEDED, translated.pending_test[pair]
            n += 1
    size[PENDING] = n


@inlined
def _note_event(facts, terms, translated):  # type: ignore[no-untyped-def]
    note_terms(facts, terms, translated)
    for term in terms:
        note_hits(facts, translated.test_row, translated.test_start[term], translated.test_start[term + 1])


@kernel
def _may_matter(tables, scratch, test, terms, translated):  # type: ignore[no-untyped-def]
    """Return whether a posting that mentions a pattern, or one of the bucket ``~test``, may match the event.

    The answer is the same for all of the event's values, so it is found only once.
    """
    verdicts, patterns = scratch.verdicts, len(tables.strings.patterns.is_wildcard)
    owner = test if test >= 0 else patterns + ~test
    if verdicts[1 + owner] < verdicts[0]:
        verdicts[1 + owner] = verdicts[0] + np.int64(_has_candidate(tables, scratch, owner, terms, translated))
    return verdicts[1 + owner] > verdicts[0]


@inlined
def _has_candidate(tables, scratch, owner, terms, translated):  # type: ignore[no-untyped-def]
    mentions = tables.mentions
    for i in range(mentions.start[owner], mentions.start[owner + 1]):
        p, q = np.int64(mentions.posting[4 * i]), np.int64(mentions.posting[4 * i + 1])
        program = mentions.words[mentions.posting[4 * i + 2] : mentions.posting[4 * i + 3]]
        if (
            _may_hold(tables, scratch.facts, p << ROW_SHIFT, terms, translated)
            and _may_hold(tables, scratch.facts, q << ROW_SHIFT, terms, translated)
            and _may_match(tables, scratch, program, terms, translated)
        ):
            return True
    return mentions.start[owner] == mentions.start[owner + 1]


@inlined
def _may_match(tables, scratch, program, terms, translated):  # type: ignore[no-untyped-def]
    """Run a match program like `evaluation.posting_eval.evaluate_event`, on possible truths.

    A nested AND is entered only while the enclosing OR is false, so a frame needs only the offset of its POP.
    """
    k, depth, mask, union = 0, 0, True, False
    while k < len(program):
        word, k = np.int64(program[k]), k + 1
        if word == PUSH:
            if union:
                k += 1 + program[k]
                word, k = np.int64(program[k]), k + 1
            else:
                scratch.frames[depth], depth, k = k + 1 + program[k], depth + 1, k + 1
                continue
        elif word < 0:
            depth, union, mask = depth - 1, mask, True
        else:
            union = union or _may_hold(tables, scratch.facts, word, terms, translated)
            k += 3 if word & INTERVAL else 0
        if word == POP_LAST or (word >= 0 and word & LAST):
            mask, union = union, False
            if not mask:
                if depth == 0:
                    return False
                k = scratch.frames[depth - 1]
    return True


@kernel
def _may_hold(tables, facts, word, terms, translated):  # type: ignore[no-untyped-def]
    """Return whether a literal is true or undecided."""
    row, strings, first_range = word >> ROW_SHIFT, tables.strings, tables.guards.first_range
    if is_outside(row, first_range, tables.rows):
        return True
    if is_true(row, first_range, tables.rows, facts, terms, translated):
        return word & NEGATED == 0
    return word & NEGATED != 0 or strings.first_pattern <= row < strings.first_needle
