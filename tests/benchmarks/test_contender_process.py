"""Contenders reply in lines of JSON and leave nothing behind."""

import sys
from pathlib import Path

import psutil
import pytest

from benchmarks.alerts.probe import Cost
from benchmarks.support.contender_process import PRESENT_SOURCE, run_module, start_module, start_program
from tocsin.schemas.errors import TocsinError

ECHO = "import json, os, sys\nfor line in sys.stdin: print(json.dumps(os.environ[line.strip()]), flush=True)"


def test_a_contender_replies_and_leaves_no_process_or_file():
    with start_program("echo", [sys.executable, "-c", ECHO], {"WORD": "é"}) as echo:
        assert echo.ask("WORD", str) == "é"
        scratch = Path(echo.ask("TMPDIR"))
        assert scratch.is_dir()
    assert not scratch.exists()
    assert not psutil.pid_exists(echo.pid)


def test_the_exit_of_a_contender_is_reported():
    with start_program("echo", [sys.executable, "-c", ECHO], {}) as echo:
        for _ in range(2):
            with pytest.raises(TocsinError, match="echo exited with code 1"):
                echo.ask("NO_SUCH_VARIABLE")


@pytest.mark.exhaustive
def test_the_probe_of_alert_costs_runs_on_the_present_code():
    with start_module("probe", PRESENT_SOURCE, "benchmarks.alerts.probe") as probe:
        assert probe.ask("firing", Cost).alerts == 1


def test_a_release_runs_its_own_copy_of_a_module(tmp_path):
    (tmp_path / "benchmarks").mkdir()
    (tmp_path / "benchmarks" / "__init__.py").touch()
    (tmp_path / "benchmarks" / "probe.py").write_text("print(42)")
    assert run_module("release", tmp_path / "src", "benchmarks.probe") == 42
