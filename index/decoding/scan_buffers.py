"""The buffers of a scan. Those of the usual size are set up once for a projection, and then pooled."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

import numpy as np

from tocsin.index.columns.byte_access import PADDING
from tocsin.index.decoding.json_scanner import KEY_BYTES_PER_BYTE
from tocsin.index.decoding.scan_state import FRAME, Scan
from tocsin.index.events.encoding import EntryArrays
from tocsin.index.events.event_block import TIME_ATTRIBUTE
from tocsin.index.events.name_table import seeded_table
from tocsin.index.events.projection import Projection
from tocsin.index.jit.prepared import prepared
from tocsin.schemas.limits import Limits

POOLED_RECORDS, POOLED_RECORD_BYTES = 4096, 1 << 16
"""Pooled buffers take this many records, of at most this size."""

FIRST_BYTES, FIRST_NAMES = 1 << 19, 4096
"""They hold the entries of this many record bytes in the worst case, and this many names that were not known."""

_MAX_NAME_BYTES = 4096


class ScanSettings(NamedTuple):
    """What a scan's buffers depend on besides the projection.

    Attributes
    ----------
    limits
        The size limits of events.
    max_depth
        The nesting that the reference decoder is sure to handle without exhausting Python's stack.
    is_hidden
        Tells which fields to leave out even though they are in the projection.
    """

    limits: Limits
    max_depth: int
    is_hidden: Callable[[str], bool] | None


class ScanBuffers:
    """A `Scan`, and its entries in the form that the encoder takes. One thread may use it at a time.

    There is space for ``records`` records of at most ``longest`` bytes, for the entries of ``size`` bytes, and for
    ``room`` times `FIRST_NAMES` new names. Buffers with a ``pool`` go back to it on `release`.
    """

    def __init__(
        self,
        projection: Projection,
        settings: ScanSettings,
        pool: list[ScanBuffers] | None,
        records: int = POOLED_RECORDS,
        longest: int = POOLED_RECORD_BYTES,
        size: int = FIRST_BYTES,
        room: int = 1,
    ) -> None:
        self._projection, self._is_hidden, self._pool, self._known = projection, settings.is_hidden, pool, 0
        limits, listed = settings.limits, projection.listed
        if projection.prefixes and TIME_ATTRIBUTE in projection and TIME_ATTRIBUTE not in listed:
            listed = [*listed, TIME_ATTRIBUTE]
        table = seeded_table(listed, room * FIRST_NAMES) if projection.prefixes else projection.table
        depth = min(limits.depth - 1, settings.max_depth)  # a converted value may be a list, which is one more level
        entries, names = size + room, len(table.offsets)
        offsets = np.empty(entries + 1, np.int64)
        offsets[0] = 0
        scan = Scan(
            max_depth=depth,
            max_name_bytes=min(limits.attribute_length, _MAX_NAME_BYTES),
            max_values=min(limits.list_length, 2**31),
            max_bytes=min(limits.record_bytes, 2**62),
            paths=len(projection.scanned_paths),
            text=np.empty(longest + PADDING, np.uint8),
            path=np.empty(longest + _MAX_NAME_BYTES + PADDING, np.uint8),
            frames=np.empty((depth + 1, len(FRAME)), np.int64),
            names=table,
            seen=np.zeros(names, np.int64),
            weighted=np.zeros(names, np.int64),
            counters=np.zeros(3, np.int64),
            record=np.empty(entries, np.int32),
            name=np.empty(entries, np.int32),
            role=np.empty(entries, np.int32),
            weight=np.empty(entries),
            keys=np.empty(KEY_BYTES_PER_BYTE * size + (room + 1) * PADDING, np.uint8),
            offsets=offsets,
            status=np.empty(records, np.int32),
            top=np.empty(records, np.int32),
        )
        arrays = EntryArrays(
            *(scan.counters[:1], scan.record, scan.name, scan.role, scan.weight, offsets[:-1], offsets[1:], scan.keys),
            *(table.data, table.offsets, np.zeros(names, np.bool_), np.full(names, -1, np.int32)),
            time_name=listed.index(TIME_ATTRIBUTE) if TIME_ATTRIBUTE in projection else -1,
            has_nodes=scan.paths > 0,
        )
        self.scan, self.entries = (scan, arrays) if pool is None else (prepared(scan), prepared(arrays))
        self.select_names()

    def select_names(self) -> None:
        """Decide which of the names that are new in the table belong in a block."""
        table, is_hidden = self.scan.names, self._is_hidden
        if (count := table.size.item()) > self._known:
            self.entries.is_wanted[self._known : count] = [
                name in self._projection and not (is_hidden and is_hidden(name))
                for name in table.names(np.arange(self._known, count))
            ]
            self._known = count

    def release(self) -> None:
        """Let another scan use the buffers."""
        if self._pool is not None:
            self._pool.append(self)
