"""A crash or a stuck test ends the run, is named, and leaves no process behind."""

import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from tests.support.waiting import wait_for

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[1]

VICTIM = """
import os, pathlib, subprocess, threading, pytest

@pytest.fixture
def stuck_teardown():
    yield
    threading.Event().wait()

def test_victim(request):
    job = subprocess.Popen(["sleep", "600"], start_new_session=True)
    pathlib.Path(__file__).with_name("pid").write_text(str(job.pid))
    {failure}

def test_next():
    pass
"""
BYSTANDER = "import time\ndef test_bystander():\n    time.sleep(600)"


def has_ended(pid):
    try:
        return psutil.Process(pid).status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


@pytest.mark.parametrize(
    ("failure", "options", "named"),
    [
        pytest.param("os.abort()", "-n 2", "test_victim crashed or timed out", marks=pytest.mark.exhaustive),
        ("threading.Event().wait()", "-n 1 -o faulthandler_timeout=2 -k victim", "test_victim crashed or timed out"),
        (
            "request.getfixturevalue('stuck_teardown'); assert False",
            "-o faulthandler_timeout=2 -k victim",
            "in stuck_teardown",
        ),
    ],
    ids=["crash beside a busy worker", "stuck worker", "stuck after a failure, without workers"],
)
def test_the_run_ends_and_names_the_test(failure, options, named, tmp_path):
    (tmp_path / "test_a.py").write_text(VICTIM.format(failure=failure))
    (tmp_path / "test_b.py").write_text(BYSTANDER)
    command = [sys.executable, "-m", "pytest", "-c", ROOT / "pyproject.toml", "--rootdir", tmp_path, tmp_path]
    command += ["-p", "tests.conftest", *options.split()]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=300)
    assert done.returncode == 1, done.stdout + done.stderr
    assert named in done.stdout + done.stderr
    wait_for(lambda: has_ended(int((tmp_path / "pid").read_text())), 60)
