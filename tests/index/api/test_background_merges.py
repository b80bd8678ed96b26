"""A `Matcher` merges in a child process, which holds up no call and does not outlive it."""

import os
import pickle
import signal
import subprocess
import sys
import threading

import psutil
import pytest

from tocsin import Matcher
from tocsin.index.api import merge_process, merge_scheduler, tail
from tocsin.index.indexing.merge_policy import FACTOR

IDS = [f"s{number}" for number in range(FACTOR)]


@pytest.fixture(autouse=True)
def every_merge_is_large(monkeypatch):
    monkeypatch.setattr(tail, "MAX_SUBSCRIPTIONS", 0)
    monkeypatch.setattr(merge_scheduler, "SMALL_MERGE", 0)


def ids(matcher, a=1):
    return [match.id for match in matcher.match({"a": a})]


def add_segments():
    matcher = Matcher()
    for id_ in IDS:
        matcher.add(id_, "a = 1")
        matcher._snapshot()
    return matcher


def suspend_merge(matcher):
    [merge] = matcher._index._merges.running
    child = psutil.Process(merge._child.pid)
    child.suspend()
    return child


def test_changes_copies_and_forks_go_on_during_a_merge(monkeypatch):
    threads, matcher = threading.active_count(), add_segments()
    child = suspend_merge(matcher)
    matcher.remove("s0")
    matcher.add("s1", "a = 2")
    assert ids(matcher) == ids(pickle.loads(pickle.dumps(matcher))) == IDS[2:]
    if (pid := os.fork()) == 0:
        try:
            monkeypatch.setattr(merge_scheduler, "SMALL_MERGE", 100)
            matcher.remove("s2")
            matcher._index.await_merges()
            os._exit(ids(matcher) != IDS[3:])
        finally:
            os._exit(1)
    assert os.waitpid(pid, 0)[1] == 0
    monkeypatch.setattr(tail, "MAX_SUBSCRIPTIONS", 1)
    monkeypatch.setattr(tail, "BUILD_SECONDS", 60)
    matcher.add("s7", "a = 3")
    assert ids(matcher, 3) == ["s7"]
    monkeypatch.setattr(merge_scheduler, "SMALL_MERGE", 100)
    child.resume()
    matcher._index._merges.running[0].wait()
    assert [ids(matcher, a) for a in (1, 2, 3)] == [IDS[2:7], ["s1"], ["s7"]]
    assert sorted(live.entry.alive for live in matcher._snapshot().segments) == [1, 1, 5]
    assert matcher._index._merges._can_spawn
    assert not child.is_running()
    assert threading.active_count() <= threads


def test_a_killed_merge_is_repeated_in_the_calling_thread(caplog):
    matcher = add_segments()
    suspend_merge(matcher).send_signal(signal.SIGKILL)
    matcher._index.await_merges()
    assert (ids(matcher), len(matcher._snapshot().segments)) == (IDS, 1)
    assert "cannot merge in the background" in caplog.text


def test_a_module_that_prints_at_startup_does_not_disturb_a_merge(monkeypatch, tmp_path):
    (tmp_path / "sitecustomize.py").write_text("print('Instrumented', flush=True)")
    monkeypatch.syspath_prepend(tmp_path)
    matcher = add_segments()
    matcher._index.await_merges()
    assert (ids(matcher), len(matcher._snapshot().segments), matcher._index._merges._can_spawn) == (IDS, 1, True)


def test_without_an_interpreter_merges_run_in_the_calling_thread(monkeypatch, caplog):
    monkeypatch.setattr(merge_process, "find_interpreter", lambda: "/no/such/python")
    matcher = add_segments()
    assert (ids(matcher), len(matcher._snapshot().segments)) == (IDS, 1)
    assert "/no/such/python" in caplog.text


def test_a_dropped_matcher_ends_its_merge():
    matcher = add_segments()
    child = suspend_merge(matcher)
    del matcher
    assert not child.is_running()


@pytest.mark.exhaustive
def test_a_change_waits_for_a_merge_once_segments_pile_up(monkeypatch):
    matcher = add_segments()
    monkeypatch.setattr(merge_scheduler, "MAX_SEGMENTS", FACTOR)
    matcher.add("t", "a = 1")
    assert (ids(matcher), len(matcher._snapshot().segments)) == ([*IDS, "t"], 2)


@pytest.mark.exhaustive
def test_a_program_exits_at_once_and_quietly_during_a_merge():
    script = f"""
from {__name__} import *
tail.MAX_SUBSCRIPTIONS = merge_scheduler.SMALL_MERGE = 0
matcher = add_segments()
print(suspend_merge(matcher).pid)
"""
    done = subprocess.run([sys.executable, "-Wdefault", "-c", script], capture_output=True, text=True, check=True)
    assert "ResourceWarning" not in done.stderr
    assert not psutil.pid_exists(int(done.stdout))
