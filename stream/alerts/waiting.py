"""Holds logged events until the watermark reaches them, and merges their partitions by time in bounded memory.

A *stream* is the messages of one partition and shard. An event is merged by its ``ORDER``: its time, or that of a later
record of its partition if that is earlier. The order therefore ascends within a stream. Ties go to the lower stream.
"""

from __future__ import annotations

import heapq
from collections import defaultdict, deque
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import NamedTuple

import msgspec
import numpy as np

from tocsin.index.alerts import columns as col
from tocsin.index.alerts.batch import AlertBatch
from tocsin.index.alerts.layout import NEVER
from tocsin.index.columns.byte_rows import Int64s
from tocsin.stream.alerts import spool
from tocsin.stream.alerts.spool import Place, Spool

MERGE_BYTES = 2_000_000
"""Besides the first message of each stream, messages of about this size are merged at once."""

Stream = tuple[str, int, int]
"""A topic, a partition and a shard."""


class Waiting(msgspec.Struct, array_like=True, gc=False):
    """A message with events that have not been applied. Snapshots store it.

    Attributes
    ----------
    logged, place
        Its offset in the log, and its place in the spool.
    first, limit
        The order of its next event, and the earliest time in its stream's later messages.
    applied
        The number of its events that have been applied.
    """

    stream: Stream
    logged: int
    place: Place
    first: int
    limit: int = -NEVER
    applied: int = 0

    @property
    def rank(self) -> tuple[int, Stream]:
        """The place of its next event in the merge."""
        return min(self.first, self.limit), self.stream


class Merged(NamedTuple):
    """A batch, and those of its events that are to be applied, in order."""

    batch: AlertBatch
    order: Int64s


class WaitingEvents:
    """The waiting messages of each stream.

    Attributes
    ----------
    size
        Their bytes.
    """

    def __init__(self, folder: Path | None) -> None:
        self.size = 0
        self._folder = folder
        self._spool = Spool(folder)
        self._streams: dict[Stream, deque[Waiting]] = defaultdict(deque)

    def add(self, message: Waiting, batch: bytes) -> None:
        """Append an encoded batch to its stream. The ``place`` of ``message`` is filled in."""
        message.place = self._spool.add(batch)
        self._streams[message.stream].append(message)
        self.size += len(batch)

    def limit(self, stream: Stream, time: int) -> None:
        """Note that a record with this time follows all messages of a stream."""
        for message in reversed(self._streams.get(stream, ())):
            if message.limit <= time:
                break
            message.limit = time

    def messages(self) -> Iterator[tuple[Waiting, bytes]]:
        """Yield the arguments of `add` for what is waiting."""
        return ((message, self._spool.read(message.place)) for own in self._streams.values() for message in own)

    def release(self, watermark: int) -> Iterator[Merged]:
        """Yield the events whose order is at most the watermark, and forget them."""
        while loaded := self._choose(watermark):
            yield self._merge(loaded, watermark)
        if not self.size or self._spool.size > 2 * self.size + spool.MEMORY_BYTES:
            old, self._spool = self._spool, Spool(self._folder)
            for message in (message for own in self._streams.values() for message in own):
                message.place = self._spool.add(old.read(message.place))
            old.close()

    def close(self) -> None:
        """Discard the messages."""
        self._spool.close()

    def _choose(self, watermark: int) -> dict[Stream, int]:
        """Return how many messages of each stream to merge next. They are the earliest ones."""
        ranked = heapq.merge(*self._streams.values(), key=lambda message: message.rank)
        counts: dict[Stream, int] = {}
        size = 0
        for message in ranked:
            if message.rank[0] > watermark or size > MERGE_BYTES:
                break
            size += message.place[1] if message.stream in counts else 0
            counts[message.stream] = counts.get(message.stream, 0) + 1
        return counts

    def _merge(self, counts: dict[Stream, int], watermark: int) -> Merged:
        """Merge some messages up to the first event of any other. That includes at least the earliest event."""
        streams = self._streams
        others = [
            own[counts.get(stream, 0)].rank for stream, own in streams.items() if len(own) > counts.get(stream, 0)
        ]
        horizon = min(others, default=None)
        messages = [message for stream in sorted(counts) for message in islice(streams[stream], counts[stream])]
        batches = [AlertBatch.decode(self._spool.read(message.place)) for message in messages]
        released, start = [], 0
        for message, batch in zip(messages, batches, strict=True):
            columns = batch.events.columns
            columns[col.LOGGED] = message.logged
            order = np.minimum(columns[col.ORDER], message.limit, out=columns[col.ORDER])
            last = watermark if horizon is None else min(watermark, horizon[0] - (message.stream > horizon[1]))
            stop = max(message.applied, int(np.searchsorted(order, last, side="right")))
            released.append(start + np.arange(message.applied, stop))
            start, message.applied = start + len(order), stop
            if stop < len(order):
                message.first = int(order[stop])
            else:
                self._drop(message)
        merged, events = AlertBatch.concatenate(batches), np.concatenate(released)
        return Merged(merged, events[np.argsort(merged.events.columns[col.ORDER, events], kind="stable")])

    def _drop(self, message: Waiting) -> None:
        own = self._streams[message.stream]
        assert own[0] is message, "the order ascends within a stream"
        self.size -= own.popleft().place[1]
        if not own:
            del self._streams[message.stream]
