"""Faults that end a task's attempt while its worker lives on. Each repeats until a log shows that it has happened."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable
from pathlib import Path

import psutil

from benchmarks.support import processes
from tests.e2e.harness import PATIENCE
from tests.faults import driver
from tests.faults.world import ARMED_SECONDS, Unexplained, World, forked_workers
from tocsin.stream.commit import failpoints

RETRY_SECONDS = 2.0


def reader_failed(world: World) -> None:
    """Make Spark's Kafka reader fail after it has sent several Arrow batches to the worker."""
    _repeat_until_logged(world, world.job.process.log, "rereading its micro-batch", lambda: world.burst(True))


def task_cancelled(world: World) -> None:
    _end_attempt(world, driver.CANCEL, driver.CANCELLED)


def task_speculated(world: World) -> None:
    _end_attempt(world, driver.SPECULATE, driver.OUTRUN)


def _end_attempt(world: World, number: signal.Signals, reason: str) -> None:
    """Suspend a worker, signal the driver until Spark has killed an attempt, and let the worker continue."""
    job = world.job
    world.catch_up()  # a new job's first task only wakes the workers

    def provoke() -> None:
        workers = forked_workers(job)
        if not processes.living(lambda process: process in workers and process.status() == psutil.STATUS_STOPPED):
            if job.settings.job.commit == "driver":
                processes.send(signal.SIGSTOP, workers[:1])
            else:
                job.arm(world.random.choice(failpoints.TASK_PLACES), signal.SIGSTOP)
            world.burst(False)
            world.load_while(lambda: job.armed, ARMED_SECONDS)
        os.kill(job.process.pid, number)

    try:
        _repeat_until_logged(world, Path(job.settings.job.log_file), reason, provoke)
    finally:
        job.disarm()
        processes.send(signal.SIGCONT, job.workers())


def _repeat_until_logged(world: World, log: Path, words: str, provoke: Callable[[], None]) -> None:
    """Provoke a fault under load until a new line of the log shows that it has happened."""
    before, deadline = log.read_text().count(words), time.monotonic() + PATIENCE

    def is_pending() -> bool:
        return log.read_text().count(words) == before

    while is_pending():
        world.job.process.check()
        if time.monotonic() > deadline:
            raise Unexplained(f"{log.name} did not report {words!r} within {PATIENCE:g} s")
        provoke()
        world.load_while(is_pending, RETRY_SECONDS)


ATTEMPT_FAULTS = {"reader failed": reader_failed, "task cancelled": task_cancelled, "task speculated": task_speculated}
