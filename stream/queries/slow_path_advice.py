"""Tells the operator once if events that need the reference decoder limit the rate at which a backlog drains."""

from __future__ import annotations

from tocsin.stream.base.common.wording import LogFunction
from tocsin.stream.kafka.formats.rows import Counts

SLOW_SHARE = 0.1
"""Such an event costs over ten times as much as another, so from this share on they take most of the workers' time."""

BATCHES_IN_A_ROW = 3


class SlowPathAdvice:
    """Watches the micro-batches of events."""

    def __init__(self, log: LogFunction) -> None:
        self._log = log
        self._in_a_row = 0
        self._is_given = False

    def observe(self, is_backlog: bool, counts: Counts) -> None:
        """Record a micro-batch."""
        share = counts.slow_events / max(counts.records, 1)
        self._in_a_row = self._in_a_row + 1 if is_backlog and share >= SLOW_SHARE else 0
        if self._in_a_row >= BATCHES_IN_A_ROW and not self._is_given:
            self._is_given = True
            self._log(
                f"{share:.0%} of the events in this backlog take the slow path, which costs many times as much; the "
                "causes are under 'The slow path' in docs/avro-protobuf.md"
            )
