"""Collects statistics from a small sample of the events that a worker matches."""

from __future__ import annotations

from collections.abc import Collection
from itertools import chain

import numpy as np
import numpy.typing as npt

from tocsin.index.columns.slices import slice_indices
from tocsin.index.events.derived_block import extend_block
from tocsin.index.events.event_block import TIME_ATTRIBUTE, EventBlock
from tocsin.index.observed.histogram import Histogram
from tocsin.index.observed.statistics import (
    VALUE_LIMIT,
    AttributeStatistics,
    EventStatistics,
    attribute_key,
    bounded_key,
)

BLOCK_STEP = 16
"""One block in this many is sampled, starting with the first."""

EVENTS_PER_BLOCK = 64
"""Maximum number of events sampled from one block. They are evenly spaced."""

MAX_BUFFERED_VALUES = 8 * VALUE_LIMIT
"""When more distinct values than this are being counted, the least frequent ones are dropped."""

MAX_BUFFERED_NUMBERS = 1 << 16
"""When more numbers than this are buffered, they are flushed to the histograms."""

_TEXT = ord("s")
"""The first of the canonical bytes of a string."""


class _Counts:
    """The running counts of one attribute. ``points`` buffers (numbers, counts) arrays for the histogram."""

    def __init__(self) -> None:
        self.asked = self.events = self.occurrences = self.texts = 0
        self.values: dict[bytes, int] = {}
        self.points: list[tuple[npt.NDArray[np.float64], npt.NDArray[np.float64]]] = []
        self.numbers = Histogram()

    def flush(self) -> None:
        """Flush the buffered numbers to the histogram."""
        if self.points:
            number, count = (np.concatenate(column) for column in zip(*self.points, strict=True))
            self.numbers = self.numbers.plus(Histogram.of(number, count))
            self.points = []


class StatisticsCollector:
    """Samples events and counts their attributes and values. The sample is deterministic given the blocks."""

    def __init__(self) -> None:
        self._blocks = 0
        self._clear()

    def _clear(self) -> None:
        self._events = self._dropped = self._numbers = 0
        self._counts: dict[str, _Counts] = {}

    def see(self, block: EventBlock) -> None:
        """Offer a block for sampling. Call this after matching, so that its derived attributes are counted too."""
        turn, rest = divmod(self._blocks, BLOCK_STEP)
        self._blocks += 1
        if rest or not block.size:
            return
        step = -(-block.size // EVENTS_PER_BLOCK)
        events = np.arange(turn % step, block.size, step)
        self._events += len(events)
        if block.is_projected:  # a later subscription may use any field
            whole = EventBlock.from_events([block.events[event] for event in events.tolist()])
            self._count(whole, np.arange(whole.size), set(whole.attributes) - {TIME_ATTRIBUTE})
        else:
            self._count(block, events, set(block.attributes) - {TIME_ATTRIBUTE})
        derived: set[str] = set()
        used = dict.fromkeys([*block.extensions, *block.used_families])
        sample = block.select(events) if used else block
        for families in used:
            names = {name for family in families for name in family.names}
            self._count(extend_block(sample, families), np.arange(len(events)), names - derived)
            derived.update(names)
        if sum(len(counts.values) for counts in self._counts.values()) > MAX_BUFFERED_VALUES:
            self._drop_rare_values()
        if self._numbers > MAX_BUFFERED_NUMBERS:
            self._flush()

    def take(self) -> EventStatistics:
        """Return the statistics collected since the last call, and reset the counts."""
        self._flush()
        attributes = {
            attribute_key(name): AttributeStatistics(
                float(counts.asked if name.startswith("\0") else self._events),
                float(counts.events),
                float(counts.occurrences),
                float(counts.texts),
                {key: float(count) for key, count in counts.values.items()},
                counts.numbers,
            )
            for name, counts in self._counts.items()
        }
        found = EventStatistics(float(self._events), float(self._events), float(self._dropped), attributes).bounded()
        self._clear()
        return found

    def _count(self, block: EventBlock, events: npt.NDArray[np.int64], names: Collection[str]) -> None:
        """Count the values of the attributes ``names`` in the given events of a block."""
        tables = {name: self._counts.setdefault(name, _Counts()) for name in names}
        for counts in tables.values():
            counts.asked += len(events)
        wanted = np.fromiter((name in tables for name in block.attributes), np.bool_, len(block.attributes))
        entries = _entries(block, events)
        entries = entries[wanted[block.term_attribute[block.term[entries]]]]
        attribute, event = block.term_attribute[block.term[entries]], block.entry_event[entries]
        first = np.ones(len(entries), np.bool_)
        first[1:] = (attribute[1:] != attribute[:-1]) | (event[1:] != event[:-1])
        event_counts = np.bincount(attribute[first], minlength=len(block.attributes)).tolist()
        by_attribute = [tables.get(name) for name in block.attributes]
        for table, event_count in zip(by_attribute, event_counts, strict=True):
            if table is not None:
                table.events += event_count
        _count_terms(block, *np.unique(block.term[entries], return_counts=True), by_attribute)
        self._numbers += len(entries)

    def _drop_rare_values(self) -> None:
        """Keep roughly the more frequent half of the values. Values with equal counts are kept or dropped together."""
        counts = list(chain.from_iterable(table.values.values() for table in self._counts.values()))
        most = int(np.partition(np.array(counts), -MAX_BUFFERED_VALUES // 2)[-MAX_BUFFERED_VALUES // 2])
        self._dropped += most
        for table in self._counts.values():
            table.values = {key: count for key, count in table.values.items() if count > most}

    def _flush(self) -> None:
        for counts in self._counts.values():
            counts.flush()
        self._numbers = 0


def _entries(block: EventBlock, events: npt.NDArray[np.int64]) -> npt.NDArray[np.int64]:
    """Return the entry indices of the given events. Within an event they are grouped by attribute."""
    start = block.offsets[events]
    return slice_indices(start, block.offsets[events + 1] - start)


def _count_terms(
    block: EventBlock,
    terms: npt.NDArray[np.int32],
    count: npt.NDArray[np.int64],
    by_attribute: list[_Counts | None],
) -> None:
    """Add ``count[i]`` occurrences of ``terms[i]`` to the counts of its attribute."""
    attribute = block.term_attribute[terms]
    for place, key, n in zip(attribute.tolist(), block.keys.take(terms).to_list(), count.tolist(), strict=True):
        counts = by_attribute[place]
        if counts is None:
            continue
        counts.occurrences += n
        if key:  # NaN has an empty key and equals no listed value
            counts.texts += n if key[0] == _TEXT else 0
            key = bounded_key(key)
            counts.values[key] = counts.values.get(key, 0) + n
    number = block.numbers.double[terms]
    numeric = np.flatnonzero(np.isfinite(number))
    order = numeric[np.argsort(attribute[numeric], kind="stable")]
    cuts = np.flatnonzero(np.diff(attribute[order])) + 1
    for part in np.split(order, cuts) if len(order) else ():
        counts = by_attribute[attribute[part[0]]]
        if counts is not None:
            counts.points.append((number[part], count[part].astype(np.float64)))
