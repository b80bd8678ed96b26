"""The job's messages have levels and dates, and no handler sees a secret."""

import json
import logging
import re
from contextvars import Context

import pytest

from tocsin.stream.base.config.job_log import JobLog, get_logger, log_step, stderr_logger
from tocsin.stream.base.config.secrets import MASK, resolve_references


def own_records(caplog):
    """Leave out what the threads of earlier tests log."""
    return [record for record in caplog.records if record.name == "host.job"]


def write_all(log):
    log.make_current()
    log_step("step %d", 4)
    for message in ("ready: 100%", "warning: slow", "error: wrong"):
        log(message)


@pytest.mark.parametrize(("level", "count"), [("debug", 4), (None, 3), ("warning", 2), ("error", 1)])
def test_json_lines_have_their_levels(capsys, level, count):
    Context().run(write_all, JobLog(stderr_logger("json"), level))
    lines = list(map(json.loads, capsys.readouterr().err.splitlines()))
    wanted = [("debug", "step 4"), ("info", "ready: 100%"), ("warning", "slow"), ("error", "wrong")]
    assert [(line["level"], line["message"]) for line in lines] == wanted[-count:]
    assert list(lines[0]) == ["time", "level", "logger", "message"]


def test_a_text_line_has_the_date_and_the_level(capsys):
    JobLog(stderr_logger("text"))("warning: slow")
    assert re.fullmatch(r"\d{4}-\d\d-\d\d [\d:,]+ WARNING tocsin\.job: slow\n", capsys.readouterr().err)


def test_a_hosts_level_applies_unless_the_job_has_its_own(caplog):
    logger = get_logger("host.job")
    for level in (None, "info"):
        JobLog(logger, level)(f"at {level}")
    assert ([record.message for record in own_records(caplog)], logger.level) == (["at info"], logging.NOTSET)


def test_a_hosts_handler_receives_no_secret(caplog):
    secret = resolve_references("sasl.password", "in-a-traceback")
    get_logger("host.job").error("with %s", secret, exc_info=ValueError(secret))
    (record,) = own_records(caplog)
    assert secret not in repr(vars(record))
    assert logging.Formatter().format(record) == f"with {MASK}\nValueError: {MASK}"
