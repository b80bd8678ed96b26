"""Shares each event's minimum competitive score between segments during top-k matching.

Without it, every segment would compute a full top-k, and the merge would discard most of those matches. With it, a
segment stops as soon as its remaining candidates cannot reach the k-th best score found in earlier segments. Lucene
shares its minimum competitive score between segments for the same reason.
"""

from __future__ import annotations

import numpy as np
import numpy.typing as npt

from tocsin.index.contract.matches import Matches
from tocsin.index.primitives.jit.annotations import Int32s, Int64s
from tocsin.index.primitives.jit.kernel import kernel

NO_MIN_SCORE = np.iinfo(np.int64).min
"""The minimum score of an event for which every match is still competitive."""


class MinScores:
    """Tracks the minimum competitive score of each event in a block.

    Parameters
    ----------
    top
        int32 [events], the k of each event's top-k. 0 means all matches, and such an event never has a minimum.

    Attributes
    ----------
    points
        int64 [events], the k-th best score so far in units of 1 / SCORE_SCALE, or `NO_MIN_SCORE`. A match with exactly
        this score is still competitive, because ties are broken by id.
    """

    def __init__(self, top: npt.NDArray[np.int32]) -> None:
        self._top, self._limited = top, bool(top.any())
        self._begin, self._best = np.zeros(len(top) + 1, np.int64), np.zeros(0, np.int64)
        self.points: Int64s = np.full(len(top), NO_MIN_SCORE)

    def learn(self, matches: Matches) -> None:
        """Update the minimum scores with one segment's matches, which were computed with the same ``top``."""
        if not self._limited or not len(matches):
            return
        begin, best = np.empty_like(self._begin), np.empty(len(self._best) + len(matches), np.int64)
        _merge(self._top, self._begin, self._best, matches.begin, matches.score, begin, best, self.points)
        self._begin, self._best = begin, best


@kernel
def _merge(
    top: Int32s,
    begin: Int64s,
    points: Int64s,
    more_begin: Int64s,
    more: Int64s,
    starts: Int64s,
    best: Int64s,
    floor: Int64s,
) -> None:
    """Merge two descending score lists per event, keep the top k, and update ``floor`` [events].

    The inputs (``begin``, ``points``) and (``more_begin``, ``more``) and the output (``starts``, ``best``) are pairs of
    offsets [events + 1] and scores.
    """
    place = starts[0] = 0
    for event in range(len(top)):
        i, stop, j, more_stop = begin[event], begin[event + 1], more_begin[event], more_begin[event + 1]
        end = place + min(np.int64(top[event]), stop - i + more_stop - j)
        for k in range(place, end):
            # The output is no longer than both inputs together, so at least one input has an element left.
            if j == more_stop or (i < stop and points[i] >= more[j]):
                best[k] = points[i]
                i += 1
            else:
                best[k] = more[j]
                j += 1
        if 0 < top[event] == end - place:
            floor[event] = best[end - 1]
        place = starts[event + 1] = end
