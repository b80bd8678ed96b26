"""A pytest plugin that appends the reason for each skip or expected failure to the file ``--skips``."""

import os
from pathlib import Path

RUNS_ELSEWHERE = "runs in the process of the next test"
"""The one reason for a skip that leaves nothing untested."""


def pytest_addoption(parser):
    parser.addoption("--skips", type=Path, help="file for the reasons for skips")


def pytest_configure():
    # The variable loads this plugin, and must not reach the runs of pytest that tests start.
    os.environ.pop("PYTEST_ADDOPTS", None)


def pytest_terminal_summary(terminalreporter, config):
    if hasattr(config, "workerinput"):
        return
    reasons = [report.longrepr[2].removeprefix("Skipped: ") for report in terminalreporter.stats.get("skipped", ())]
    reasons += [f"{report.nodeid} is expected to fail" for report in terminalreporter.stats.get("xfailed", ())]
    with config.getoption("skips").open("a", encoding="utf-8") as file:
        file.writelines(" ".join(reason.split()) + "\n" for reason in reasons if reason != RUNS_ELSEWHERE)
