"""Adapts the size of the event query's micro-batches to the job's throughput."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tocsin.stream.spark.shims import set_read_limit

if TYPE_CHECKING:
    from pyspark.sql.streaming.query import StreamingQuery

TARGET_SECONDS = 2.0
"""Long enough to amortize Spark's fixed cost per micro-batch, and short enough to finish during a shutdown."""

MIN_EVENTS = 20_000
"""The initial and lowest limit. If the fixed cost alone exceeded the target, smaller batches would only add to it."""

MAX_EVENTS = 5_000_000


def next_limit(events: int, seconds: float) -> int:
    """Return the number of events that would take `TARGET_SECONDS` at the rate of the last micro-batch."""
    return min(max(int(events * TARGET_SECONDS / max(seconds, 1e-3)), MIN_EVENTS), MAX_EVENTS)


class BatchSize:
    """The limit on the events in a micro-batch. Spark never waits to fill one, so it matters only under a backlog."""

    def __init__(self) -> None:
        self.limit = MIN_EVENTS
        self._query: StreamingQuery | None = None

    def attach(self, query: StreamingQuery) -> None:
        """Start adapting a query that was started with `limit`."""
        self._query = query

    def observe(self, events: int, seconds: float) -> None:
        """Set the next micro-batch's limit from the size and duration of this one. Call it from the batch function."""
        limit = next_limit(events, seconds)
        if self._query is not None and limit != self.limit and set_read_limit(self._query, limit):
            self.limit = limit
