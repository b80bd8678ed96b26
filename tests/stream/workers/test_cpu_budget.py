"""Optional work stays within its share of the CPU time, and a step that never ends is interrupted."""

import gc
import signal
import sys
from itertools import count

import pytest

from tocsin.stream.workers import cpu_budget
from tocsin.stream.workers.cpu_budget import MAX_ROUND_SECONDS, CpuBudget, run_within


@pytest.mark.parametrize("block", [0.0001, 0.01, 1.0])
@pytest.mark.parametrize("overrun", [0.0, 0.01, 0.5])
def test_rounds_take_their_share_whatever_they_overrun(monkeypatch, block, overrun):
    clock = spent = 0.0
    monkeypatch.setattr(cpu_budget, "process_time", lambda: clock)
    budget = CpuBudget(0.01)
    while clock < 20_000 * block:
        clock += block
        if seconds := budget.allowance():
            assert spent + seconds <= 0.01 * (clock - spent) + 1e-9
            clock, spent = clock + seconds + overrun, spent + seconds + overrun
            budget.spend(seconds + overrun, was_too_short=False)
    assert spent > 0.008 * (clock - spent)


def test_rounds_that_are_too_short_grow_up_to_the_maximum(monkeypatch):
    clock = 0.0
    monkeypatch.setattr(cpu_budget, "process_time", lambda: clock)
    budget, rounds = CpuBudget(0.01), []
    while len(rounds) < 12:
        clock += 0.01
        if seconds := budget.allowance():
            rounds.append(seconds)
            clock += seconds
            budget.spend(seconds, was_too_short=True)
    assert rounds == sorted(rounds)
    assert rounds[1] < rounds[-1] == MAX_ROUND_SECONDS


@pytest.mark.parametrize("later_overrun", [0.0, 0.2])
def test_a_loan_lets_rounds_go_on_after_an_overrun_and_is_repaid(monkeypatch, later_overrun):
    clock = spent = 0.0
    monkeypatch.setattr(cpu_budget, "process_time", lambda: clock)
    budget, starts = CpuBudget(0.01, 0.02, max_loan=0.25), []
    while clock < 1000:
        clock += 0.01
        if seconds := budget.allowance():
            seconds += later_overrun if starts else 0.2
            starts.append(clock)
            clock, spent = clock + seconds, spent + seconds
            budget.spend(seconds, was_too_short=False)
    assert starts[1] - starts[0] < 5
    assert 9.5 < spent <= 10 + 2.5 * later_overrun


def test_an_endless_step_is_interrupted_even_if_it_handles_exceptions():
    def endless(has_time):
        for _ in count():
            try:
                sum(range(100))
            except Exception:
                continue

    assert not run_within(0.001, endless)
    assert run_within(60, lambda has_time: None)
    assert signal.getitimer(signal.ITIMER_VIRTUAL) == (0, 0)


def test_an_import_is_not_interrupted(tmp_path, monkeypatch):
    (tmp_path / "slow_to_import.py").write_text(
        "import time\nuntil = time.thread_time() + 0.1\nwhile time.thread_time() < until: sum(range(9999))\n"
    )
    monkeypatch.syspath_prepend(tmp_path)
    run_within(0.001, lambda has_time: __import__("slow_to_import"))
    assert sys.modules.pop("slow_to_import")


@pytest.mark.parametrize("block", [0.0001, 1.0, 20.0])
def test_the_share_is_used_however_long_a_block_takes(monkeypatch, block):
    clock = spent = 0.0
    monkeypatch.setattr(cpu_budget, "process_time", lambda: clock)
    budget = CpuBudget(0.01)
    for _ in range(20_000):
        clock += block
        if seconds := budget.allowance():
            clock, spent = clock + seconds, spent + seconds
            budget.spend(seconds, was_too_short=False)
    assert spent > 0.008 * (clock - spent)


def test_no_finalizer_of_other_garbage_runs_in_a_round_that_can_be_interrupted():
    def allocate(_):
        before = sum(generation["collections"] for generation in gc.get_stats())
        kept = [[] for _ in range(2 * gc.get_threshold()[0])]
        collections.append(sum(generation["collections"] for generation in gc.get_stats()) - before)
        kept.clear()

    collections = []
    assert run_within(60, allocate)
    assert collections == [0]
