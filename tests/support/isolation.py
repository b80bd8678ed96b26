"""Fixtures that make a test independent of those that ran earlier in its process.

Files go to whichever process is free, so a test has other predecessors in every run.
"""

import gc
import logging
import os
import re
import signal
import sys
import threading
from logging.handlers import WatchedFileHandler
from pathlib import Path

import pytest

from tocsin.stream.base.config import job_log, secrets
from tocsin.stream.base.config.settings import tables
from tocsin.stream.base.config.settings_sources import from_environment
from tocsin.stream.kafka import logins, token_callback


def pytest_configure():
    """Forget the developer's settings, which could lead a test or its child processes to a real job."""
    for name in list(os.environ):
        if name in ("TOCSIN_CONFIG", "TOCSIN_TOKEN") or any(from_environment({name: ""}, tables(), ())):
            del os.environ[name]


@pytest.fixture(autouse=True, scope="module")
def earlier_secrets_forgotten():
    """Keep the password of an earlier file, which may be an ordinary word, from being redacted in this one."""
    secrets._seen.clear()


@pytest.fixture(autouse=True)
def earlier_logins_forgotten():
    """A process keeps its tokens and its failed logins."""
    token_callback._tokens.clear()
    logins._logins.clear()


@pytest.fixture(autouse=True, scope="module")
def earlier_indexes_closed():
    """A worker keeps every index open that it has matched, and the tests would run out of file descriptors."""
    if matcher := sys.modules.get("tocsin.stream.workers.matcher"):  # importing it would load Numba
        matcher.forget_indexes()


@pytest.fixture(autouse=True)
def default_logging():
    """Undo `log_to_file`, which every start of Spark or of a job calls, and forget the log of ``tocsin run``."""
    job_log._current.set(None)
    logger = logging.getLogger("tocsin")
    logger.propagate = True
    for handler in [handler for handler in logger.handlers if isinstance(handler, WatchedFileHandler)]:
        logger.removeHandler(handler)
        logging.getLogger().removeHandler(handler)
        handler.close()


@pytest.fixture
def caplog(caplog, monkeypatch):
    """The fixture of pytest, in plain text, and without the late reports of earlier tests' Kafka clients."""
    earlier = set(threading.enumerate()) - {threading.current_thread()}

    def is_own(record):
        return record.name != "tocsin.kafka" or threading.current_thread() not in earlier

    monkeypatch.setattr(caplog.handler, "filters", [is_own])
    # After an SQL error, PySpark sets a JSON formatter before each test.
    monkeypatch.setattr(caplog.handler, "format", logging.Formatter().format)
    return caplog


@pytest.fixture
def read_output(capfd):
    """A function that returns the text of stdout and stderr, without the log lines of other tests' Kafka clients."""
    return lambda: re.sub(r"%\d\|[\d.]+\|.*\n", "", "".join(capfd.readouterr()))


@pytest.fixture(autouse=True)
def process_as_before():
    """Fail a test that changes its process's priority, umask, working directory, garbage collector or signals."""
    before = _process()
    yield
    assert _process() == before, "the test changed the state of the process that runs the following tests"


def _process():
    umask = os.umask(0o077)
    os.umask(umask)
    return {
        # A lowered priority cannot be raised again, and Spark and the brokers would inherit it.
        "priority": os.getpriority(os.PRIO_PROCESS, 0),
        "umask": umask,
        "folder": Path.cwd(),
        "collects garbage": gc.isenabled(),
        "signals": [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM, signal.SIGPIPE)],
    }
