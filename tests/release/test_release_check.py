"""``make release-check`` on a tiny repository."""

import re
import subprocess
import sys

import pytest

from benchmarks.support.releases import ROOT
from tests.release.journal import RUNS_ELSEWHERE
from tests.release.run import CHECKS, Check, hash_code, main

MAKEFILE = f"""
good:
\techo good $(ARGS) >> build/calls
fragile:
\techo fragile >> build/calls; test -e build/repaired
editing:
\ttouch new.py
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


@pytest.fixture
def root(tmp_path):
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
    monkeypatch.setenv("MAKEFLAGS", " -- ARGS=inherited")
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
    assert run([Check("good", ("no-such-program or make",))]) == (["passed"], ["good"])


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
