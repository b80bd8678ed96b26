"""Names the destinations that may be what a start or a micro-batch is waiting for."""

from __future__ import annotations

import threading
from typing import Self

from tocsin.stream.driver.context import JobContext
from tocsin.stream.kafka.destinations import explain_blockage

POLL_SECONDS = 5.0
"""The interval of the checks, and the time without progress after which they ask the brokers."""


class BlockageWatch:
    """A context manager that checks in a thread of its own, because the producers block without telling why."""

    def __init__(self, context: JobContext) -> None:
        self._context = context
        self._done = threading.Event()

    def __enter__(self) -> Self:
        threading.Thread(target=self._run, name="blockage-watch", daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._done.set()

    def poll(self) -> None:
        """Publish what may block the job, and log it when it appears."""
        state = self._context.state
        health = state.health()
        is_waiting = health.role != "standby" and (not health.ready or health.stalled_seconds >= POLL_SECONDS)
        found = explain_blockage(self._context.settings) if is_waiting else []
        for sentence in found:
            if sentence not in state.blockages:
                self._context.log(f"warning: {sentence}")
        state.blockages = found

    def _run(self) -> None:
        while not self._done.wait(POLL_SECONDS):
            self.poll()
