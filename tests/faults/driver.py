"""Runs ``tocsin`` with two signals that make Spark's own scheduler cancel or copy the running tasks.

Spark offers neither from outside: its UI cancels only whole stages, and speculation needs several hosts.
"""

import contextlib
import os
import random
import runpy
import signal
import sys
import threading
from pathlib import Path

CANCEL, SPECULATE = signal.SIGUSR1, signal.SIGUSR2

USUAL_THRESHOLDS = "SOAK_USUAL_THRESHOLDS"
"""The environment variable that makes the job write deletion files, and split, only as in production."""

KILLED = "TaskKilled"
"""Spark logs this for an attempt that was cancelled, or that lost to another."""

SPECULATION = {
    "spark.spark.speculation": "true",
    "spark.spark.speculation.quantile": "0.01",
    "spark.spark.speculation.multiplier": "1",
    "spark.spark.speculation.efficiency.enabled": "false",
    "spark.spark.speculation.task.duration.threshold": "100ms",
}
"""Makes every task that is slower than a sibling eligible. A local master checks that only on `SPECULATE`."""

PIECE_SIZES = (None, 10, 25, 60)
"""Each micro-batch draws one, so that faults meet whole partitions, pieces, and the changes between them."""


def cancel(scheduler):
    for task in scheduler.taskIdToTaskSetManager().keySet().toArray():
        scheduler.killTaskAttempt(task, True, "cancelled by a fault")


def speculate(scheduler):
    for entry in scheduler.taskIdToTaskSetManager().entrySet().toArray():
        attempts = entry.getValue().taskInfos().valuesIterator()
        while attempts.hasNext():  # a copy never runs on the host of its original
            attempt = attempts.next()
            host = attempt.getClass().getDeclaredField("host")
            host.setAccessible(True)
            host.set(attempt, "elsewhere")
    scheduler.checkSpeculatableTasks()


def run_on_scheduler(action):
    from py4j.protocol import Py4JError
    from pyspark import SparkContext

    with contextlib.suppress(Py4JError):  # the tasks changed meanwhile; the fault signals until it sees the effect
        action(SparkContext._active_spark_context._jsc.sc().taskScheduler())


def on_signal(number, _):
    action = cancel if number == CANCEL else speculate
    threading.Thread(target=run_on_scheduler, args=(action,), daemon=True).start()


if __name__ == "__main__":
    from tocsin.index.segments import deletions
    from tocsin.stream.alerts import stage
    from tocsin.stream.apps.cli.main import main
    from tocsin.stream.commit import fallback
    from tocsin.stream.state import changelog

    fallback.FIRST_PAUSE_SECONDS = fallback.LONGEST_PAUSE_SECONDS = 2.0  # so that the next fault meets the tasks again
    stage.MIN_SNAPSHOT_BYTES = 50_000  # so that restarts find snapshots, and faults interrupt some
    changelog.TRANSACTION_BYTES = 50_000  # so that an import takes several transactions
    if not os.environ.get(USUAL_THRESHOLDS):
        deletions.MAX_RECENT = 2  # so that a few subscriptions have deletion files too, and faults interrupt folds
        support = runpy.run_path(Path(__file__).parents[1] / "support" / "stream" / "forced_splits.py")
        support["force_splits"](Path.cwd(), choose=lambda: random.choice(PIECE_SIZES))
    signal.signal(CANCEL, on_signal)
    signal.signal(SPECULATE, on_signal)
    sys.exit(main())
