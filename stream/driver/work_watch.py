"""Notices that the tasks of a long Spark stage still read or match. Spark returns nothing before they have ended."""

from __future__ import annotations

import threading
from contextlib import suppress
from typing import Self

from tocsin.stream.spark.scheduler import Scheduler
from tocsin.stream.workers.task_progress import REPORTS_PER_STALL, Work, read_work


class WorkWatch:
    """A context manager that polls in a thread of its own, because a call to the JVM can block.

    A task that waits in a fetch counts as reading: a quota lets records through in bursts, and Spark fails a task that
    gets none for two minutes.

    Parameters
    ----------
    scheduler
        Reads the running stages. No other thread may use it.
    folder
        The spool of the event query, which has the reports of the matching tasks.
    stall_seconds
        The setting ``metrics.stall_seconds``.

    Attributes
    ----------
    steps
        The number of polls that have found progress.
    """

    def __init__(self, scheduler: Scheduler, folder: str, stall_seconds: float) -> None:
        self.steps = 0
        self._scheduler, self._folder = scheduler, folder
        self._interval = stall_seconds / REPORTS_PER_STALL
        self._stages: set[int] = set()
        self._matched = Work()
        self._done = threading.Event()

    def __enter__(self) -> Self:
        threading.Thread(target=self._run, name="work-watch", daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._done.set()

    def poll(self) -> None:
        """Look for progress in the stages that the previous poll has seen too. Others say nothing about a stall."""
        before, self._stages = self._stages, self._scheduler.running_stages()
        if lasting := before & self._stages:
            matched, self._matched = self._matched, read_work(self._folder)
            if self._matched != matched or lasting & self._scheduler.fetching():
                self.steps += 1

    def _run(self) -> None:
        while not self._done.wait(self._interval):
            with suppress(Exception):  # from Py4J or the storage; the micro-batch reports a fault that lasts
                self.poll()
