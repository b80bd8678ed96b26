"""``make compare`` lists different answers and grown costs, is not fooled by noise, and leaves nothing running."""

import json
import os
import pickle
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from benchmarks.regressions import run, scenarios
from benchmarks.regressions.comparison import Comparison, Cost, Pair
from benchmarks.regressions.report import format_differences, format_findings
from benchmarks.regressions.scenarios import Step, Workload
from benchmarks.regressions.server import Done, Failure
from benchmarks.regressions.versions import start_version
from benchmarks.regressions.workloads import WORKLOADS, make_workload
from benchmarks.support.processes import living
from benchmarks.support.releases import ROOT
from tests.support.waiting import wait_for
from tocsin.schemas.errors import TocsinError

WORKLOAD = Workload(scenarios.match, {"s": {"filter": "a = 1"}}, [b'{"a": 1}', b'{"a": 2}'])
RARELY_MATCHED = ("ranges", "dnf", "distances", "patterns", "substrings", "words-phrases")
"""At a small size, these may have no match."""


def rounds(*ratios):
    return [Pair(1.0, ratio) for ratio in ratios]


def findings(*comparisons):
    return format_findings(comparisons, "0.2.0", Path("differences"))


@pytest.mark.parametrize(
    ("first", "further", "is_undecided", "has_grown"),
    [
        ((1.0, 1.2), (), False, False),
        ((1.2, 1.2), (), True, False),
        ((9, 9), (9, 9), True, False),
        ((9, 9), (1.0, 1.2, 1.0), False, False),
        ((9, 9), (9, 1.0, 9, 1.0, 1.0), False, False),
        ((1.0, 1.4), (1.3, 1.3, 1.3), False, True),
        ((2, 2), (2, 1.0, 1.0, 2, 2), False, True),
    ],
)
def test_only_a_majority_of_further_rounds_lists_a_cost(first, further, is_undecided, has_grown):
    cost = Cost(rounds(*first), rounds(*further))
    assert (cost.is_undecided, cost.has_grown) == (is_undecided, has_grown)


def test_a_cost_is_the_sum_of_its_steps_per_unit():
    comparison = Comparison("logs")
    steps = [(Step("blocks", 1e-5, 1), Step("blocks", 1e-5, 1)), (Step("blocks", 3e-5, 3), Step("blocks", 7e-5, 3))]
    for is_further in (False, True, True, True):
        assert not comparison.is_worse
        comparison.add_round(WORKLOAD, steps, is_further)
    assert comparison.is_worse
    assert "| logs | blocks | 10 µs | 20 µs | 2.00 |" in findings(comparison)


@pytest.mark.parametrize(
    ("answer", "text"),
    [
        ([["t", 1.0, {}]], "checkout: no match; subscription: {'filter': 'a = 1'}"),
        ([["s", 2.0, {}], ["t", 1.0, {}]], "0.2.0: [[1.0, {}]]; checkout: [[2.0, {}]]"),
        ([["t", 1.0, {}], ["s", 1.0, {}]], "another order"),
    ],
)
def test_a_different_answer_is_listed_with_its_event(answer, text):
    comparison, before = Comparison("ranges"), [["s", 1.0, {}], ["t", 1.0, {}]]
    steps = [(Step("blocks", 1, 2, {0: before, 1: []}), Step("blocks", 1, 2, {0: answer, 1: []}))]
    comparison.add_round(WORKLOAD, steps, is_further=False)
    (line,) = map(json.loads, format_differences([comparison]).splitlines())
    assert (line["event"], line["release"], line["checkout"]) == ('{"a": 1}', before, answer)
    assert comparison.is_worse
    assert text in findings(comparison)


def test_a_failure_counts_only_against_the_checkout():
    failure = Failure("no stem", is_unsupported=True)
    old, both = Comparison("old", release_failure=failure), Comparison("both", {}, {}, failure, failure)
    assert (old.is_worse, both.is_worse) == (False, True)
    assert "cannot express:\n\n* old: no stem\n\nWorkloads on which the checkout fails:\n\n* both" in findings(
        old, both
    )


@pytest.mark.parametrize(("failures", "code"), [(1, 0), (2, 1)])
def test_a_run_that_compares_nothing_fails(failures, code, tmp_path, monkeypatch):
    def measure(comparisons, *_, **__):
        for comparison in comparisons[:failures]:
            comparison.release_failure = Failure("broken")

    monkeypatch.setattr(run, "measure", measure)
    assert run.main(["churn", "--release", str(ROOT), "--differences", str(tmp_path / "differences")]) == code


MEASURE_CHILD = r"""
import subprocess, sys
from benchmarks.support.processes import cpu_seconds

work = "import time\nwhile time.process_time() < 0.2: pass\nprint(flush=True)\ninput()"
started = cpu_seconds()
with subprocess.Popen([sys.executable, "-c", work], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
    child.stdout.readline()
    print(cpu_seconds() - started)
    child.communicate(b"\n")
print(cpu_seconds() - started)
"""


def test_the_cpu_time_of_running_and_ended_children_counts():
    # In a process of its own, because the shared jobs of other tests are descendants of this one.
    running, ended = map(float, subprocess.check_output([sys.executable, "-c", MEASURE_CHILD], cwd=ROOT).split())
    assert running > 0.17
    assert ended > 0.17


def test_an_unknown_workload_or_release_is_rejected(tmp_path, capsys):
    with pytest.raises(SystemExit):
        run.main(["logz"])
    assert "no workload starts with 'logz'; choose from 'ranges'" in capsys.readouterr().err
    with pytest.raises(TocsinError, match=r"'0.9' is not a release \(0.2.0"):
        run.main(["--release", "0.9", "--differences", str(tmp_path / "differences")])


@pytest.mark.exhaustive
def test_every_workload_runs_and_has_matches(tmp_path):
    file = tmp_path / "workload"
    with start_version("checkout", ROOT / "src") as version:
        version.await_start()
        file.write_bytes(pickle.dumps(make_workload("script-french", 0.15)))
        assert version.ask(f"rehearse {file}") == Done()
        for name in WORKLOADS:
            file.write_bytes(pickle.dumps(make_workload(name, 0.15)))
            version.ask(f"start {file}")
            matches = 0
            while isinstance(reply := version.ask("step"), Step):
                matches += sum(map(len, reply.answers.values()))
            assert reply == Done(), name
            assert matches or name in RARELY_MATCHED, name

        file.write_bytes(pickle.dumps(WORKLOAD._replace(options={"later_argument": 1})))
        version.ask(f"start {file}")
        assert version.ask("step").is_unsupported
        version.ask(f"start {file}")
        (forked,) = psutil.Process(version._process.pid).children()
        forked.kill()
        forked.wait()
        assert version.ask("step") == Failure("its process ended with status -9")


@pytest.mark.exhaustive
def test_ctrl_c_leaves_no_process_and_no_file(tmp_path):
    scratch = tmp_path / "scratch"
    scratch.mkdir()
    options = ["churn", "--release", str(ROOT), "--differences", str(tmp_path / "differences")]
    command = [sys.executable, "-m", "benchmarks.regressions", *options]

    def processes():
        return living(lambda process: process.environ().get("TMPDIR", "").startswith(str(scratch)))

    environment = os.environ | {"TMPDIR": str(scratch)}
    with subprocess.Popen(command, cwd=ROOT, env=environment, stderr=subprocess.PIPE, text=True) as process:
        try:
            wait_for(lambda: len(processes()) >= 5, 120, "the command, two servers and their forks")
        finally:
            process.send_signal(signal.SIGINT)
        assert "compare: interrupted" in process.communicate()[1]
    assert process.returncode == 130
    wait_for(lambda: not processes(), 5, "the end of all processes")
    assert not list(scratch.iterdir())
