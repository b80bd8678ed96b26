"""Collects a chunk that has few matches in two kernel calls, with scratch arrays that are allocated once.

The other ways to collect matches take less time per match, but they allocate and sort with NumPy.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from tocsin.index.block.format.layout import Int32s, Int64s
from tocsin.index.block.sorting.index_sort import RADIX, sort_by_key
from tocsin.index.block.traversal.context import MatchContext
from tocsin.index.block.traversal.hits import (
    HitBuffer,
    HitCounts,
    Hits,
    SingleMatches,
    expand_hits,
    make_all_dense,
    score_hits,
)
from tocsin.index.contract.matches import Matches
from tocsin.index.jit.kernel import bundle, kernel
from tocsin.index.jit.prepared import prepared

MAX_MATCHES = 4096
"""The largest number of matches that is sorted here."""

_NO_ORDINALS, _NO_SCORES = np.zeros(0, np.int32), np.zeros(0, np.int64)


@bundle
class _SortSpace(NamedTuple):
    key: Int64s
    order: Int32s
    spare: Int32s


class FewMatchesCollector:
    """Collects chunks of one mask width with up to `MAX_MATCHES` matches. One thread may use it at a time."""

    def __init__(self, words: int) -> None:
        self._lanes = (0,) * words
        # Every hit has a match. `score_hits` writes a hit before it decides whether to keep it.
        self._hits, self._singles = prepared(Hits.of(MAX_MATCHES + 1, words)), prepared(SingleMatches.of(MAX_MATCHES))
        self._space = prepared(
            _SortSpace(np.empty(MAX_MATCHES, np.int64), *np.empty((2, MAX_MATCHES + RADIX), np.int32))
        )

    def collect(self, context: MatchContext, events: int, buffer: HitBuffer, counts: HitCounts) -> Matches:
        """Return the sorted, distinct matches of an open chunk of ``events`` events, whose hits are in ``buffer``."""
        begin = np.zeros(events + 1, np.int64)
        if not counts.hits:
            return Matches(begin, _NO_ORDINALS, _NO_SCORES)
        lanes, hits, singles = self._lanes, self._hits, self._singles
        size, count = score_hits(lanes, counts.hits, context, buffer, hits, 0, singles)
        subscription, score = np.empty(counts.all, np.int32), np.empty(counts.all, np.int64)
        count = _sort_hits(lanes, context, hits, size, singles, count, self._space, begin, subscription, score)
        if count < counts.all:
            subscription, score = subscription[:count], score[:count]
        return Matches(begin, subscription, score)


@kernel
def _sort_hits(lanes, context, hits, size, singles, count, space, begin, subscription, score):  # type: ignore[no-untyped-def]
    """Write ``size`` scored hits and ``count`` single matches to the arrays of a `Matches`; return its length."""
    make_all_dense(lanes, hits, size, context.buffers.selections)
    count = expand_hits(lanes, context.ordinal_lists, hits, size, context.buffers.scored, singles, count)
    return _sort_singles(singles, count, space, begin, subscription, score)


@kernel
def _sort_singles(singles, count, space, begin, subscription, score):  # type: ignore[no-untyped-def]
    """Sort by event and ordinal, keep the highest score of each subscription, and then sort each event by score."""
    key, order = space.key, space.order
    for i in range(count):
        key[i], order[i] = np.int64(singles.event[i]) << 32 | np.int64(singles.ref[i] >> 1), i
    sort_by_key(key, order[:count], space.spare)
    n, i = 0, 0
    for event in range(len(begin) - 1):
        while i < count and singles.event[order[i]] == event:
            match = order[i]
            if n > begin[event] and singles.ref[order[n - 1]] == singles.ref[match]:
                key[order[n - 1]] = min(key[order[n - 1]], ~singles.score[match])
            else:
                order[n], key[match] = match, ~singles.score[match]
                n += 1
            i += 1
        sort_by_key(key, order[begin[event] : n], space.spare)
        begin[event + 1] = n
    for i in range(n):
        subscription[i], score[i] = singles.ref[order[i]] >> 1, ~key[order[i]]
    return n
