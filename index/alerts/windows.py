"""Kernels for the window of a ``count`` policy: a blob of (value, time) pairs in order of time."""

from __future__ import annotations

from tocsin.index.alerts import layout as at
from tocsin.index.alerts.layout import BLOB_HEADER, NEVER, NONE, Tables
from tocsin.index.alerts.storage import allocate_blob, is_blob_empty
from tocsin.index.primitives.jit.annotations import Int, Int64s
from tocsin.index.primitives.jit.kernel import inlined, kernel


@kernel
def add_to_window(value: Int, time: Int, entry: Int, tables: Tables) -> None:
    """Keep the newest time of the ``count`` newest values. Older values cannot decide whether a match is due."""
    arena, blob, slot = tables.arena, tables.entries[entry, at.BLOB], tables.entries[entry, at.SLOT]
    most, length = 2 * tables.rules[slot, at.COUNT], 0 if blob == NONE else arena[blob + 1]
    first, replaced = blob + BLOB_HEADER, NONE
    if length == most and time <= arena[first + 1]:  # spares the search for most values of a long array
        return
    if tables.rules[slot, at.KIND] == at.COUNTS_VALUES:
        for pair in range(first, first + length, 2):
            if arena[pair] == value:
                replaced = pair
                break
    if replaced == NONE and length == most:
        replaced = first
    if replaced != NONE:
        if time > arena[replaced + 1]:
            _move_up(value, time, replaced, first + length, arena)
        return
    if blob == NONE or length == arena[blob]:
        blob = allocate_blob(min(most, max(4, 2 * length)), entry, tables)
        for word in range(length):
            arena[blob + BLOB_HEADER + word] = arena[first + word]
    _move_down(value, time, blob + BLOB_HEADER + length, blob + BLOB_HEADER, arena)
    arena[blob + 1] = length + 2


@kernel
def trim_window(blob: Int, within: Int, arena: Int64s) -> Int:
    """Drop the times at or before the newest one minus ``within``, and return how many remain."""
    if blob == NONE or not arena[blob + 1]:
        return 0
    first, length, dropped = blob + BLOB_HEADER, arena[blob + 1], 0
    while arena[first + dropped + 1] <= arena[first + length - 1] - within:  # the newest pair ends the loop
        dropped += 2
    for word in range(first, first + length - dropped if dropped else first):
        arena[word] = arena[word + dropped]
    arena[blob + 1] = length - dropped
    return (length - dropped) // 2


@inlined
def newest_time(entry: Int, tables: Tables) -> Int:
    """Return the time at which a window ends, or `NEVER` if it is empty. A sum's blob ends with that time too."""
    blob = tables.entries[entry, at.BLOB]
    return NEVER if is_blob_empty(entry, tables) else tables.arena[blob + BLOB_HEADER + tables.arena[blob + 1] - 1]


@inlined
def _move_up(value: Int, time: Int, free: Int, stop: Int, arena: Int64s) -> None:
    """Insert a pair at or after a free place."""
    while free + 2 < stop and arena[free + 3] < time:
        arena[free], arena[free + 1] = arena[free + 2], arena[free + 3]
        free += 2
    arena[free], arena[free + 1] = value, time


@inlined
def _move_down(value: Int, time: Int, free: Int, first: Int, arena: Int64s) -> None:
    """Insert a pair at or before a free place."""
    while free > first and arena[free - 1] > time:
        arena[free], arena[free + 1] = arena[free - 2], arena[free - 1]
        free -= 2
    arena[free], arena[free + 1] = value, time
