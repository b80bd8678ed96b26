"""``make release-check`` on a tiny repository."""

import re
import signal
import subprocess
import sys

import pytest

from benchmarks.support.releases import ROOT
from tests.faults.report import Report
from tests.release.run import CHECKS, FAULT_PROGRESS, FOLDER, Check, hash_code, main
from tests.release.skips import RUNS_ELSEWHERE
from tests.support.waiting import wait_for

MAKEFILE = f"""
good:
\techo good $(ARGS) >> build/calls
fragile:
\techo fragile >> build/calls; test -e build/repaired
editing:
\ttouch new.py
faults:
\tcp build/report $(ARGS)
test-all:
\tPYTEST_DISABLE_PLUGIN_AUTOLOAD=1 PYTHONPATH="{ROOT}" "{sys.executable}" -m pytest $(OPTIONS) $(ARGS)
"""

SUITE = f"""
import os
import pytest

BROKEN = not os.path.exists("build/repaired")

@pytest.fixture(autouse=True)
def record(request):
    with open("build/calls", "a") as file:
        print(request.node.name.removeprefix("test_"), file=file)
    yield
    assert not (BROKEN and request.node.name == "test_teardown")

def test_good(): pass
def test_failure(): assert not BROKEN
def test_teardown(): pass
def test_skip(): os.path.exists("build/browser") or pytest.skip("needs a browser")
def test_crash(): BROKEN and os._exit(1)
def test_last(): pass

@pytest.mark.skip({RUNS_ELSEWHERE!r})
def test_elsewhere(): pass
"""

WAITING_SUITE = """
import os
import time

def test_first():
    with open("build/calls", "a") as file:
        print("first", file=file)

def test_waiting():
    try:
        os.mkdir("build/server")
        while not os.path.exists("build/repaired"):
            time.sleep(0.01)
    finally:
        os.rmdir("build/server")
"""

PROGRAM = """
import sys
from tests.release.run import *

interrupt_on_signals()
command.run(lambda: main([], CHECKS[-1:], Path(sys.argv[1])))
"""


@pytest.fixture
def root(tmp_path):
    tmp_path /= "a clone"
    tmp_path.mkdir()
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    (tmp_path / ".gitignore").write_text("build/\n__pycache__/\n")
    (tmp_path / "Makefile").write_text(MAKEFILE)
    (tmp_path / "build").mkdir()
    return tmp_path


@pytest.fixture
def run(root, capsys):
    def run_checks(checks, *arguments):
        """Return the table's results and what ran."""
        calls = root / "build/calls"
        calls.write_text("")
        status = main(arguments, checks, root)
        rows = re.findall(r"^\| \S+ \| \w{12} \| (.*) \| (.*) \|$", capsys.readouterr().out, re.MULTILINE)
        states = [f"{state}: {detail}" if state == "skipped" else state for state, detail in rows]
        assert (status == 0) == (states == ["passed"] * len(checks))
        return states, calls.read_text().split()

    return run_checks


def test_every_check_is_a_make_target():
    targets = re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE)
    assert {check.target for check in CHECKS} <= set(targets)


def test_a_check_runs_until_it_has_passed_on_the_present_code(root, run, monkeypatch):
    monkeypatch.setenv("MAKEFLAGS", "i -- ARGS=inherited")
    checks = [Check("fragile"), Check("good")]
    assert run(checks) == (["failed", "passed"], ["fragile", "good"])
    (root / "build/repaired").touch()
    assert run(checks) == (["passed", "passed"], ["fragile"])
    (root / "fix.py").touch()
    assert run(checks, "--report") == (["out of date", "out of date"], [])
    assert run(checks, "good") == (["out of date", "passed"], ["good"])


def test_a_check_that_cannot_run_is_skipped_with_the_reason(run):
    assert run([Check("good")], "--report") == (["skipped: not run to its end yet"], [])
    assert run([Check("good", ("no-such-program",))]) == (["skipped: needs no-such-program"], [])
    assert run([Check("good", ("make --no-such-option",))]) == (["skipped: needs make --no-such-option"], [])
    assert run([Check("good", ("no-such-program or make",))]) == (["passed"], ["good"])


def test_a_kind_of_fault_that_was_left_out_is_no_pass(root, run):
    checks = [Check("faults", arguments=f"{{folder}}/{FAULT_PROGRESS}")]
    Report(skipped={"full disk": "cannot mount"}).save(root / "build/report")
    assert run(checks) == (["skipped: 1 skipped: cannot mount; no test failed"], [])
    Report().save(root / "build/report")
    assert run(checks) == (["passed"], [])


def test_skips_and_expected_failures_count_in_a_check_without_a_journal(root, run, monkeypatch):
    monkeypatch.setenv("PYTEST_ADDOPTS", "-k nested")
    (root / "test_tiny.py").write_text(
        "import os, pytest\n"
        "def test_nested(): assert 'PYTEST_ADDOPTS' not in os.environ\n"
        "def test_skip(): pytest.skip('two\\nlines')\n"
        "def test_known(): pytest.xfail()\n"
    )
    reasons = "1 skipped: test_tiny.py::test_known is expected to fail; 1 skipped: two lines"
    assert run([Check("test-all")]) == ([f"skipped: {reasons}; no test failed"], [])


def test_a_damaged_line_of_the_journal_leaves_out_no_test(root, run):
    (root / "test_tiny.py").write_text(SUITE.partition("def test_failure")[0])
    folder = root / FOLDER / hash_code(root) / "test-all"
    folder.mkdir(parents=True)
    (folder / "passed.txt").write_bytes(b"\xff\0\ntest_tiny.py::test_good")
    assert run(CHECKS[-1:]) == (["passed"], ["good"])


@pytest.fixture
def other_run(root):
    """Another process, which waits in the second test of its suite."""
    (root / "test_tiny.py").write_text(WAITING_SUITE)
    with subprocess.Popen([sys.executable, "-c", PROGRAM, root], cwd=ROOT, stdout=subprocess.PIPE) as process:
        try:
            wait_for((root / "build/server").exists, 60, "the suite did not start")
            yield process
        finally:
            (root / "build/repaired").touch()


def test_different_checks_run_side_by_side(root, run, other_run):
    assert run([Check("good")]) == (["passed"], ["good"])
    (root / "build/repaired").touch()
    assert other_run.wait(60) == 0
    assert run([Check("good"), CHECKS[-1]]) == (["passed", "passed"], [])


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupted_check_cleans_up_and_resumes(root, run, other_run, number):
    other_run.send_signal(number)
    assert other_run.wait(60) == 130
    assert not (root / "build/server").exists()
    assert b"not run to its end yet" in other_run.stdout.read()
    (root / "build/repaired").touch()
    assert run(CHECKS[-1:]) == (["passed"], [])


def test_a_run_during_an_edit_counts_for_neither_version(root, run):
    assert run([Check("editing")]) == (["out of date"], [])
    (root / "new.py").unlink()
    assert run([Check("editing")], "--report") == (["out of date"], [])


@pytest.mark.parametrize(
    ("name", "counts"),
    [
        ("stream/job.py", True),
        ("requirements.lock", True),
        ("benchmarks/support/results.py", True),
        ("tests/data/filter-examples.md", True),
        ("CHANGELOG.md", False),
        ("docs/moved.toml", False),
        ("benchmarks/results/figures.json", False),
        ("benchmarks/papers/results/figure.png", False),
        ("tests/compat/0123abcd.txt", False),
        ("tests/data/alert-log-9.0.0.json", False),
    ],
)
def test_the_hash_covers_only_code(root, name, counts):
    file = root / name
    file.parent.mkdir(parents=True, exist_ok=True)
    hashes = {hash_code(root)}
    for text in ("old", "new"):
        file.write_text(text)
        hashes.add(hash_code(root))
        subprocess.run(["git", "add", name], cwd=root, check=True)
    file.unlink()
    hashes.add(hash_code(root))
    assert len(hashes) == (3 if counts else 1)


def test_listing_a_release_keeps_the_hash(root):
    text = (ROOT / "benchmarks/support/releases.py").read_text()
    (root / "releases.py").write_text(text)
    before = hash_code(root)
    (root / "releases.py").write_text(text.replace('",\n}', '",\n    "0123abcd": "9.0.0",\n}', 1))
    assert (root / "releases.py").read_text() != text
    assert hash_code(root) == before


@pytest.mark.parametrize(
    "options", ["", pytest.param("-p xdist.plugin -n 1 --max-worker-restart=0", marks=pytest.mark.exhaustive)]
)
def test_the_suite_goes_on_with_the_tests_that_have_not_passed(root, run, monkeypatch, options):
    monkeypatch.setenv("OPTIONS", options)
    (root / "test_tiny.py").write_text(SUITE)
    checks = CHECKS[-1:]
    assert run(checks) == (["failed"], ["good", "failure", "teardown", "skip", "crash"])
    (root / "build/repaired").touch()
    skipped = "skipped: 1 skipped: needs a browser; no test failed"
    assert run(checks) == ([skipped], ["failure", "teardown", "skip", "crash", "last"])
    (root / "build/browser").touch()
    assert run(checks) == (["passed"], ["skip"])

    (root / "test_tiny.py").write_text(SUITE.partition("def test_failure")[0])
    (root / "test_module.py").write_text("import pytest\npytest.importorskip('no_such_module', reason='needs it')")
    skipped = "skipped: 1 skipped: needs it; no test failed"
    assert run(checks) == ([skipped], ["good"])
    assert run(checks) == ([skipped], [])
