"""Saves the coverage of a job's processes while they run, because tests and Spark end them with signals."""

import atexit
import os
import signal
import sys
import threading
import time

SAVE_SECONDS = 0.25

LONG_RUNNING = {"run", "serve", "tocsin.index.tools.compaction_process"}
"""Arguments of the processes that get a thread for this. Spark's daemon must have none when it forks."""


def current_coverage():
    module = sys.modules.get("coverage")
    return module and module.Coverage.current()


def save_periodically(coverage):
    saving = threading.Lock()
    atexit.register(saving.acquire)  # precedes coverage.py's own last save, which renames the file

    def repeat():
        while True:
            time.sleep(SAVE_SECONDS)
            with saving:
                coverage.get_data()  # writes the new lines; `save` would also hash all others

    threading.Thread(target=repeat, daemon=True).start()


def save_after_each_task():
    main = sys.modules["__main__"]
    is_main = getattr(main.__spec__, "name", None) == "pyspark.daemon"
    daemon = main if is_main else sys.modules.get("pyspark.daemon")
    coverage = current_coverage()
    if daemon is None or coverage is None:
        return
    run_task = daemon.worker

    def run_and_save(*arguments):
        try:
            return run_task(*arguments)
        finally:
            # Spark has its result and may stop now. A hangup during the save would damage the file.
            hangups = []
            previous = signal.signal(signal.SIGHUP, lambda *_: hangups.append(True))
            coverage.get_data()
            signal.signal(signal.SIGHUP, previous)
            if hangups:
                signal.raise_signal(signal.SIGHUP)

    daemon.worker = run_and_save


os.register_at_fork(after_in_child=save_after_each_task)
if current_coverage() and LONG_RUNNING.intersection(sys.orig_argv):
    save_periodically(current_coverage())
