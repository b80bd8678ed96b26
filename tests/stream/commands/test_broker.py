"""``tocsin broker``, and the error that other commands report when no broker is reachable."""

from __future__ import annotations

import os
import signal
import subprocess
from pathlib import Path

from tests.support.stream.command_line import PATIENCE, CommandLine
from tests.support.stream.console import tocsin


def test_each_command_reports_an_unreachable_broker_in_one_line() -> None:
    line = CommandLine("localhost:1")
    calls = [["listen"], ["subscribe", "s", "a = 1"], ["dead-letters"], ["topics"], ["run"], ["publish", os.devnull]]
    processes = [line.start(*call, stdout=subprocess.PIPE, stderr=subprocess.PIPE) for call in calls]
    for call, process in zip(calls, processes, strict=True):
        out, err = process.communicate(timeout=PATIENCE)
        message = err.decode()
        assert process.returncode == 1, call
        assert out == b"", call
        assert message.startswith("tocsin: "), call
        assert "localhost:1" in message, call
        assert "tocsin broker" in message, call
        assert len(message.splitlines()) == 1, call


def test_the_broker_command_serves_until_sigterm(tmp_path: Path) -> None:
    line = CommandLine("")
    data = tmp_path / "data"
    process = line.start(
        *("broker", "--port", "0", "--data", str(data)), stdout=subprocess.PIPE, stderr=subprocess.PIPE
    )
    assert process.stdout is not None
    address = process.stdout.readline().decode().strip()
    line.environment["TOCSIN_KAFKA__BOOTSTRAP_SERVERS"] = address
    assert line("topics").returncode == 0
    taken = tocsin("broker", "--port", address.rpartition(":")[2], "--data", str(tmp_path / "other"))
    assert taken.returncode == 1
    assert "is in use" in taken.stderr
    process.send_signal(signal.SIGTERM)
    _, err = process.communicate(timeout=PATIENCE)
    assert process.returncode == 0
    assert b"Traceback" not in err
    assert data.exists()
