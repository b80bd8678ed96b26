"""Adds a few values to a long ascending array, and finds them again, in about the time of copying it."""

from __future__ import annotations

import numpy as np
import numpy.typing as npt

UInt32s = npt.NDArray[np.uint32]

MIN_LENGTH = 2**15
VALUES_PER_CHANGE = 512
"""In a shorter array, or with more changes, a pass over all values is faster than handling each change."""


def insert_sorted(values: UInt32s, new: UInt32s) -> UInt32s:
    """Merge two ascending arrays."""
    places = values.searchsorted(new)
    if not _are_few(len(new), values):
        return np.insert(values, places, new)
    merged = np.empty(len(values) + len(new), np.uint32)
    merged[places + np.arange(len(new))] = new
    start = 0
    for shift, stop in enumerate([*places.tolist(), len(values)]):
        merged[start + shift : stop + shift] = values[start:stop]
        start = stop
    return merged


def find_few_added(before: UInt32s, after: UInt32s) -> UInt32s | None:
    """Return the values that an ascending set has gained, or None if they are many or it has also lost one."""
    if not _are_few(count := len(after) - len(before), before):
        return None
    # One binary search for each new value. That of rank r follows before[i] if after[i + r] >= before[i].
    ranks = np.arange(count)
    places = np.zeros(count, np.int64)
    for bit in reversed(range(len(before).bit_length())):
        last = np.minimum(places + 2**bit, len(before)) - 1
        places = np.where(after[last + ranks] >= before[last], last + 1, places)
    added = np.sort(after[places + ranks])
    return added if np.array_equal(insert_sorted(before, added), after) else None


def _are_few(changes: int, values: UInt32s) -> bool:
    return 0 <= changes * VALUES_PER_CHANGE <= len(values) - MIN_LENGTH
