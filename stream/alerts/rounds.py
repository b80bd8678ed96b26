"""Holds the events of a round until it ends, and merges its partitions by time in bounded memory."""

from __future__ import annotations

import heapq
import os
from collections import defaultdict
from collections.abc import Iterator
from itertools import chain
from operator import attrgetter
from pathlib import Path
from tempfile import SpooledTemporaryFile

from tocsin.index.alerts.messages import AlertEvent
from tocsin.stream.encoding.alert_log import decode_events

MEMORY_BYTES = 32_000_000

STEPS_AT_ONCE = 20_000
"""About this many matches and observations go through the kernel together."""


class MessageSpool:
    """Messages by key. Beyond `MEMORY_BYTES` they go to a file without a name in ``folder``."""

    def __init__(self, folder: Path) -> None:
        self._file = SpooledTemporaryFile(MEMORY_BYTES, dir=str(folder))  # noqa: SIM115 (see close)
        self._places: dict[bytes, list[tuple[int, int]]] = defaultdict(list)

    def add(self, key: bytes, message: bytes) -> None:
        """Append a message."""
        self._places[key].append((self._file.seek(0, os.SEEK_END), len(message)))
        self._file.write(message)

    def streams(self) -> list[Iterator[bytes]]:
        """Return the messages of each key, ordered by key."""
        return [map(self._read, places) for _, places in sorted(self._places.items())]

    def close(self) -> None:
        """Discard the messages."""
        self._file.close()

    def _read(self, place: tuple[int, int]) -> bytes:
        self._file.seek(place[0])
        return self._file.read(place[1])


def merge_by_time(spool: MessageSpool) -> Iterator[list[AlertEvent]]:
    """Yield a round's events in slices. The next event is always the earliest of the partitions' next ones."""
    partitions = [chain.from_iterable(map(decode_events, messages)) for messages in spool.streams()]
    events, steps = [], 0
    for event in heapq.merge(*partitions, key=attrgetter("time")):
        events.append(event)
        steps += len(event.observed) + (len(event.body) >> 10 if event.body else 0)
        for group in event.groups:
            steps += len(group.ids) + (len(group.key) + len(group.values) >> 10)
        if steps >= STEPS_AT_ONCE:
            yield events
            events, steps = [], 0
    if events:
        yield events
