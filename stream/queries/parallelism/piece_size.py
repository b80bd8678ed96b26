"""Chooses the size of the pieces from the times of a micro-batch."""

from __future__ import annotations

import heapq
import math
from collections.abc import Iterable
from functools import partial

from tocsin.stream.queries.parallelism.load import BatchLoad
from tocsin.stream.queries.pass_cost import SMALL_EVENTS, TASK_SECONDS

PIECES_PER_CORE = (0.75, 1, 1.5, 2, 3)
"""The candidates. The best one leaves few cores idle during the last wave of tasks."""

TOLERANCE = 1.1
"""Among candidates whose times are this close, the one with the fewest readers wins."""

MARGIN = 1.02
"""Without it, a partition whose share grows a little would get another piece, and the pass another wave."""

SMALL_SECONDS = 1.0
"""A range of up to `SMALL_EVENTS` stays whole, unless its events take longer than this."""

MIN_GAIN = 0.1
"""The share of a micro-batch's time that splitting must be expected to save."""

DRIVER_SECONDS = 0.005
"""The driver's time for a task, which the cores cannot share."""

SHUFFLE_SECONDS = 0.15
SHUFFLE_SHARE = 0.1
"""The fixed time of a second stage, and what the shuffle adds to the time of matching."""


def choose_piece_size(load: BatchLoad, events: int, needs_shuffle: bool, most_pieces: int) -> int | None:
    """Return the most offsets in a piece for a similar micro-batch of so many events, or None if it is best whole."""
    measured = sum(load.sizes.values())
    growth = events / measured
    sizes = sorted(math.ceil(size * growth) for size in load.sizes.values())  # Spark may start the largest last
    largest = max(sizes)
    event_seconds = max(load.matching / measured, 1e-9)
    predict = partial(_predict_seconds, sizes, load.cores, event_seconds)
    smallest = min(SMALL_EVENTS, math.ceil(SMALL_SECONDS / event_seconds))
    smallest = _grow_to_fit(smallest, sizes, most_pieces)

    own_cores = load.cores * largest / sum(sizes)
    counts = [max(2, int(own_cores * factor)) for factor in PIECES_PER_CORE]
    candidates = {max(smallest, math.ceil(MARGIN * largest / count)) for count in counts}
    times = {size: predict(size) for size in candidates}
    best = max(size for size in times if times[size] <= TOLERANCE * min(times.values()))
    seconds = times[best]
    if needs_shuffle:
        seconds += SHUFFLE_SECONDS + SHUFFLE_SHARE * seconds + TASK_SECONDS * len(sizes) / load.cores
    if predict(largest) - seconds < MIN_GAIN * load.seconds * growth:
        return None
    # A fetch quota lets a burst pass. So the readers at most double, and it shows before they starve each other.
    return _grow_to_fit(best, sizes, 2 * max(len(load.tasks), len(sizes)))


def count_pieces(sizes: Iterable[int], piece_size: int) -> int:
    """Return the number of tasks that Spark makes of offset ranges with these sizes."""
    return sum(math.ceil(size / piece_size) for size in sizes)


def _grow_to_fit(piece_size: int, sizes: list[int], most_pieces: int) -> int:
    while count_pieces(sizes, piece_size) > max(most_pieces, len(sizes)):
        piece_size = math.ceil(MARGIN * piece_size)
    return piece_size


def _predict_seconds(sizes: list[int], cores: int, event_seconds: float, piece_size: int) -> float:
    """Return the time of a pass. Spark divides a range evenly, and gives each task to the next free core."""
    ends = [0.0] * cores
    for size in sizes:
        pieces = math.ceil(size / piece_size)
        for _ in range(pieces):
            heapq.heapreplace(ends, ends[0] + TASK_SECONDS + event_seconds * size / pieces)
    return max(ends) + DRIVER_SECONDS * count_pieces(sizes, piece_size)
