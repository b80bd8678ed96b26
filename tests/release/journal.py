"""A pytest plugin that records the tests that pass, and leaves them out of the next run with the same ``--journal``."""

from pathlib import Path

import pytest

PASSED = "passed.txt"


def pytest_addoption(parser):
    parser.addoption("--journal", type=Path, help="folder for the passed tests")


def pytest_configure(config):
    config.pluginmanager.register(Journal(config))


class Journal:
    def __init__(self, config):
        self._folder = config.getoption("journal").absolute()
        self._is_worker = hasattr(config, "workerinput")  # xdist repeats a worker's reports in the main process
        file = self._folder / PASSED
        text = file.read_text(encoding="utf-8", errors="replace") if file.exists() else ""
        self._earlier = set(text.split("\n")[:-1])  # a line that was cut off could name another test
        self._not_passed = set()

    def pytest_collection_modifyitems(self, config, items):
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid in self._earlier])
        items[:] = [item for item in items if item.nodeid not in self._earlier]

    def pytest_runtest_logreport(self, report):
        if not report.passed:
            self._not_passed.add(report.nodeid)
        if report.when == "teardown" and report.nodeid not in self._not_passed and not self._is_worker:
            with (self._folder / PASSED).open("a", encoding="utf-8") as file:
                file.write(f"{report.nodeid}\n")

    def pytest_sessionfinish(self, session, exitstatus):
        if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self._earlier:
            session.exitstatus = pytest.ExitCode.OK
