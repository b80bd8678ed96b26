"""Tells the operator once if the driver's writing limits the rate at which a backlog drains."""

from __future__ import annotations

from tocsin.stream.base.common.wording import LogFunction

WRITING_SHARE = 0.33
"""The share of a micro-batch's time from which tasks that commit are clearly faster."""

BATCHES_IN_A_ROW = 3


class CommitAdvice:
    """Watches the micro-batches that a job with ``job.commit = "driver"`` commits."""

    def __init__(self, log: LogFunction) -> None:
        self._log = log
        self._in_a_row = 0
        self._is_given = False

    def observe(self, is_backlog: bool, writing_seconds: float, seconds: float) -> None:
        """Record a micro-batch. ``is_backlog`` must be False while the brokers are slow, since tasks would wait too."""
        share = writing_seconds / max(seconds, 1e-3)
        self._in_a_row = self._in_a_row + 1 if is_backlog and share >= WRITING_SHARE else 0
        if self._in_a_row >= BATCHES_IN_A_ROW and not self._is_given:
            self._is_given = True
            self._log(
                f"the driver spends {share:.0%} of the time of this backlog on writing its output; with "
                'job.commit = "auto" the tasks write it in parallel, but each partition in transactions of its own'
            )
