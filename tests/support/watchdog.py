"""A pytest plugin that ends the run when a worker dies, and kills the processes that a run leaves behind.

A stuck test dies too, through ``faulthandler_timeout`` in pyproject.toml. Brokers and jobs run in sessions of their own
and outlive their parents, so they are recognized by an environment variable that is unique to the run.
"""

import faulthandler
import os
import select
import subprocess
import sys
import time
import uuid
from contextlib import suppress

import psutil
import pytest

PASS_SECONDS = 0.2


def pytest_configure(config):
    config.pluginmanager.register(Watchdog(config))
    if hasattr(config, "workerinput"):
        return
    marker = f"PYTEST_RUN_{uuid.uuid4().hex}"
    # A separate process, because pytest itself may be the one that crashes.
    command = [sys.executable, "-P", __file__, marker, str(os.getpid())]
    sweeper = subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True)
    config.add_cleanup(lambda: sweeper.communicate(b"done"))
    os.environ[marker] = "1"


class Watchdog:
    def __init__(self, config):
        self._config = config
        self._stderr = os.dup(2)  # during a test, descriptor 2 is captured

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_teardown(self):
        """Restart the timer, which pytest cancels when a test fails."""
        seconds = float(self._config.getini("faulthandler_timeout"))
        if seconds and not self._config.getoption("usepdb") and not self._config.getoption("trace"):
            faulthandler.dump_traceback_later(seconds, exit=True, file=self._stderr)

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_logreport(self, report):
        """Stop at xdist's report of a dead worker; xdist would let the other workers finish their queues."""
        if report.when == "???":
            pytest.exit(f"{report.nodeid} crashed or timed out; the stack of each thread is printed above", 1)


def kill_marked(marker, since):
    """Kill the processes that started after a time and inherited the marker; return whether there were any."""
    found = False
    for process in psutil.process_iter():
        with suppress(psutil.Error):
            if process.create_time() >= since and marker in process.environ():
                process.kill()
                found = True
    return found


def sweep_after(marker, parent):
    """Wait until pytest is done or dead, then kill what it started."""
    since = psutil.Process().create_time() - 1
    while os.getppid() == parent and not select.select([sys.stdin], [], [], PASS_SECONDS)[0]:
        pass
    while kill_marked(marker, since):
        time.sleep(PASS_SECONDS)


if __name__ == "__main__":
    sweep_after(sys.argv[1], int(sys.argv[2]))
