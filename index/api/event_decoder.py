"""Turns JSON texts into event blocks that have only the attributes which the subscriptions read."""

from __future__ import annotations

import threading
from collections.abc import Sequence
from functools import cached_property
from itertools import groupby

import msgspec
import numpy as np
from numba import config

from tocsin.index.columns.byte_rows import ByteRows, Int64s
from tocsin.index.columns.terms import value_bytes
from tocsin.index.decoding.block_builder import BlockBuilder
from tocsin.index.decoding.projection import Projection
from tocsin.index.decoding.scan_state import UNSCANNED, VALUE, Scan
from tocsin.index.decoding.scanners import JSON_SCANNER
from tocsin.index.events.event_block import NO_TIME, TIME_ATTRIBUTE, EventBlock
from tocsin.index.events.lazy import KeyValues, LazySequence, take_items
from tocsin.index.jit.locks import synchronized
from tocsin.index.jit.prepared import prepared
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.limits import Limits
from tocsin.schemas.records import Event

MAX_SCANNED_BYTES = 1 << 16
"""The size of the largest single event for which scan buffers are kept."""


class EventDecoder:
    """Decodes events for one projection. Threads may share it.

    The methods take the events' times in microseconds since the epoch, and the ``top`` of events without their own.
    """

    def __init__(self, projection: Projection, limits: Limits) -> None:
        self.projection, self._limits = projection, limits
        self._max_bytes = min(MAX_SCANNED_BYTES, limits.record_bytes)
        self._starts, self._stops = np.zeros(1, np.int64), np.zeros(1, np.int64)
        self._uses_time = TIME_ATTRIBUTE in projection
        self._lock = threading.Lock()

    def decode_many(
        self, texts: Sequence[bytes], times: Int64s, top: int
    ) -> tuple[Int64s, EventBlock, dict[int, ValidationError]]:
        """Return the positions of the valid events, their block, and the errors of the others by position."""

        def decode(row: int) -> Event:
            return decode_event(texts[row], None if times[row] == NO_TIME else int(times[row]), self._limits)

        builder = BlockBuilder(ByteRows.of(texts), self.projection, self._limits)
        builder.scan(JSON_SCANNER, np.arange(len(texts)))
        events = LazySequence(len(texts), decode)
        errors = {}
        for row in np.flatnonzero(~builder.is_scanned).tolist():
            try:
                events[row]
            except ValidationError as error:
                errors[row] = error
        rows = np.delete(np.arange(len(texts)), list(errors))
        return rows, builder.build(rows, take_items(events, rows), times[rows], top), errors

    def decode_one(self, text: bytes, time: int, top: int) -> EventBlock:
        """Return the block of one event, without the fixed costs of `decode_many`.

        Raises
        ------
        ValidationError
            The event is invalid.
        """
        block = self._scan_one(text, time, top)
        if block is not None:
            return block
        event = decode_event(text, time, self._limits)
        return EventBlock.from_events([self._project(event)], top)

    def _project(self, event: Event) -> Event:
        if self.projection.is_complete:
            return event
        wanted = self.projection if self.projection.prefixes else self.projection.names
        attributes = {name: values for name, values in event.attributes.items() if name in wanted}
        return msgspec.structs.replace(event, attributes=attributes)

    @synchronized
    def _scan_one(self, text: bytes, time: int, top: int) -> EventBlock | None:
        """Use a scan's entries as the block's terms. Return None if they need weights, conversion or regrouping."""
        if self._buffers is None or not 0 < len(text) <= self._max_bytes:
            return None
        scan, prepared_scan, known_names = self._buffers
        for state in (scan.counters, scan.seen, scan.weighted, scan.top):
            state.fill(0)
        self._stops[0] = len(text)
        fits = JSON_SCANNER.kernel(prepared_scan, np.frombuffer(text, np.uint8), self._starts, self._stops)
        count = scan.entries
        if not fits or scan.status.item() == UNSCANNED or scan.role[:count].tolist().count(VALUE) < count:
            return None
        names, offsets = [known_names[name] for name in scan.name[:count].tolist()], scan.offsets[: count + 1].tolist()
        data = scan.keys[: offsets[-1]].tobytes()
        if self._uses_time:
            data += value_bytes(time)
            names.append(TIME_ATTRIBUTE)
            offsets.append(len(data))
        keys = ByteRows(np.frombuffer(data, np.uint8), np.array(offsets, np.int64))
        events = LazySequence(1, lambda _: decode_event(text, time, self._limits))
        return _block_of_terms(names, keys, scan.top.item() or top, time, events)

    @cached_property
    def _buffers(self) -> tuple[Scan, Scan, list[str]] | None:
        """The buffers for one event, the same prepared for kernels, and the names by id; None if names are unknown."""
        table = self.projection.table
        if table is None or config.DISABLE_JIT:  # type: ignore[attr-defined]
            return None
        longest = np.frombuffer(b"{}".ljust(MAX_SCANNED_BYTES), np.uint8)  # scanning it allocates enough for any
        scan = JSON_SCANNER.scan(longest, self._starts, np.array([len(longest)]), table, self._limits)
        return scan, prepared(scan), table.names(np.arange(table.size[0]))


def _block_of_terms(
    names: list[str], keys: ByteRows, top: int, time: int, events: Sequence[Event]
) -> EventBlock | None:
    """Return the block of one event with these terms, or None unless they are distinct and grouped by attribute."""
    count = len(names)
    term = term_attribute = np.arange(count, dtype=np.int32)
    if len(set(names)) < count:
        runs = [(name, len(list(run))) for name, run in groupby(names)]
        sizes = dict(runs)
        if len(sizes) < len(runs) or len(set(zip(names, keys, strict=True))) < count:
            return None
        names, term_attribute = list(sizes), term[: len(sizes)].repeat(list(sizes.values()))
    block = EventBlock(
        names,
        KeyValues(keys),
        term_attribute,
        np.array((0, count), np.int64),
        term,
        np.array([1.0] * count),
        np.array((top,), np.int32),
        np.array((time,), np.int64),
        events=events,
        is_projected=True,
    )
    vars(block)["keys"] = keys
    return block
