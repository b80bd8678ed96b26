"""Fixtures that make a test independent of those that ran earlier in its process.

Files go to whichever process is free, so a test has other predecessors in every run.
"""

import gc
import logging
import os
import signal
from logging.handlers import WatchedFileHandler
from pathlib import Path

import pytest

from tocsin.stream.base.config import secrets


@pytest.fixture(autouse=True, scope="module")
def earlier_secrets_forgotten():
    """Keep the password of an earlier file, which may be an ordinary word, from being redacted in this one."""
    secrets._seen.clear()


@pytest.fixture(autouse=True)
def default_logging():
    """Undo `log_to_file`, which every start of Spark or of a job calls."""
    logger = logging.getLogger("tocsin")
    logger.propagate = True
    for handler in [handler for handler in logger.handlers if isinstance(handler, WatchedFileHandler)]:
        logger.removeHandler(handler)
        logging.getLogger().removeHandler(handler)
        handler.close()


@pytest.fixture
def caplog(caplog):
    """The fixture of pytest, in plain text. After an SQL error, PySpark changes its format to JSON."""
    caplog.handler.setFormatter(logging.Formatter())
    return caplog


@pytest.fixture(autouse=True)
def process_as_before():
    """Fail a test that changes the priority, working directory, garbage collector or signal handlers of its process."""
    before = _process()
    yield
    assert _process() == before, "the test changed the state of the process that runs the following tests"


def _process():
    return {
        # A lowered priority cannot be raised again, and Spark and the brokers would inherit it.
        "priority": os.getpriority(os.PRIO_PROCESS, 0),
        "folder": Path.cwd(),
        "collects garbage": gc.isenabled(),
        "signals": [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM, signal.SIGPIPE)],
    }
