"""Adds up the tasks' match counts in arrays indexed by ordinal, and looks up each id once, when they are written.

This is the only work that the driver does for each notification when tasks commit, so it bounds a cluster's rate.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from tocsin.index.primitives.columns.byte_rows import ByteRows
from tocsin.index.segments.segment import Segment
from tocsin.index.segments.storage.directory import IndexDirectory
from tocsin.stream.kafka.formats.tally import BySegment, MatchTally, sample

MAX_BATCHES = 2**16
"""Further micro-batches share the last one's time."""


class _Counts(NamedTuple):
    """A segment's ids, and by ordinal the number of matches and the micro-batch of the last one."""

    ids: ByteRows
    matches: npt.NDArray[np.uint32]
    batch: npt.NDArray[np.uint16]


class SegmentCounts:
    """The counts between two writes. They take up to six bytes for each subscription of a segment with a match."""

    def __init__(self, earlier: SegmentCounts | None = None) -> None:
        self._opened = {} if earlier is None else {name: counts.ids for name, counts in earlier._counts.items()}
        self._counts: dict[str, _Counts] = {}
        self._millis: list[int] = []

    def add(self, index: str | IndexDirectory, tallies: Iterable[BySegment], millis: int) -> None:
        """Add a micro-batch. Its segments are opened at once, because a merge may remove them before the write.

        Raises
        ------
        TocsinError
            A segment cannot be opened.
        """
        parts = defaultdict[str, list[tuple[bytes, bytes]]](list)
        for tally in tallies:
            for name, columns in tally.items():
                parts[name].append(columns)
        self._millis[MAX_BATCHES - 1 :] = [millis]
        for name, own in parts.items():
            if name not in self._counts:
                ids = self._opened.get(name) or Segment.open(index, name).rows.ids
                self._counts[name] = _Counts(ids, np.zeros(len(ids), np.uint32), np.zeros(len(ids), np.uint16))
            ordinals, matches = (np.frombuffer(b"".join(column), "<u4") for column in zip(*own, strict=True))
            rows = ordinals.astype(np.intp)
            np.add.at(self._counts[name].matches, rows, matches)
            self._counts[name].batch[rows] = len(self._millis) - 1

    def add_to(self, tally: MatchTally, limit: int) -> None:
        """Add the counts to a tally. Those of a segment are sampled first if it has more than ``limit`` of them."""
        for ids, all_matches, batch in self._counts.values():
            ordinals = np.flatnonzero(all_matches)
            kept, matches = sample(all_matches[ordinals].astype(np.int64), limit)
            tally.add(ids.take(ordinals[kept]), matches, np.take(self._millis, batch[ordinals[kept]]))
