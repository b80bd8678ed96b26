"""Writes the contents of a chunk's top-k heaps as results."""

from __future__ import annotations

import numpy as np

from tocsin.index.block.traversal.heaps import TopKHeaps, sort_heap
from tocsin.index.contract.matches import Matches
from tocsin.index.jit.kernel import kernel


def collect_heaps(heaps: TopKHeaps) -> Matches:
    """Return the matches of a chunk whose events all have heaps. This sorts the heaps in place."""
    events = heaps.events.item()
    begin, capacity = np.empty(events + 1, np.int64), heaps.start.item(events)
    subscription, score = np.empty(capacity, np.int32), np.empty(capacity, np.int64)
    count = _write_heaps(heaps, begin, subscription, score)
    return Matches(begin, subscription[:count], score[:count])


@kernel
def _write_heaps(heaps, begin, subscription, score):  # type: ignore[no-untyped-def]
    """Heapsort each event's matches into the arrays of a `Matches`, highest score first; return their number."""
    n = begin[0] = np.int64(0)
    for event in range(len(begin) - 1):
        start = heaps.start[event]
        sort_heap(heaps, event)
        for i in range(heaps.size[event]):
            subscription[n + i], score[n + i] = heaps.ref[start + i] >> 1, heaps.score[start + i]
        n += heaps.size[event]
        begin[event + 1] = n
    return n
