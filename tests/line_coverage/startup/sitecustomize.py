"""Saves the coverage of Spark's forked workers after each task, because Spark ends them with SIGHUP or SIGKILL."""

import os
import signal
import sys


def save_after_each_task():
    main = sys.modules["__main__"]
    is_main = getattr(main.__spec__, "name", None) == "pyspark.daemon"
    daemon = main if is_main else sys.modules.get("pyspark.daemon")
    coverage = sys.modules.get("coverage")
    if daemon is None or coverage is None or coverage.Coverage.current() is None:
        return
    run_task = daemon.worker

    def run_and_save(*arguments):
        try:
            return run_task(*arguments)
        finally:
            # Spark has its result and may stop now. A hangup during the save would damage the file.
            hangups = []
            previous = signal.signal(signal.SIGHUP, lambda *_: hangups.append(True))
            coverage.Coverage.current().save()
            signal.signal(signal.SIGHUP, previous)
            if hangups:
                signal.raise_signal(signal.SIGHUP)

    daemon.worker = run_and_save


os.register_at_fork(after_in_child=save_after_each_task)
