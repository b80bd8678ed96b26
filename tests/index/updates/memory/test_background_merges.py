"""A `Matcher` merges on a thread, which holds up no match and no exit. A save and a fork wait for it."""

import os
import signal
import subprocess
import sys
import threading

import pytest

from tests.support.waiting import wait_for
from tocsin import Matcher
from tocsin.index.primitives.jit.cache import cached_only
from tocsin.index.segments.manifest import latest
from tocsin.index.updates.memory import background_merge, merge_scheduler
from tocsin.index.updates.memory.memory_segments import merge_segments
from tocsin.index.updates.rebuilds.merge_policy import FACTOR
from tocsin.index.updates.tail import costs

IDS = [f"s{number}" for number in range(FACTOR)]


@pytest.fixture(autouse=True)
def every_merge_is_large(monkeypatch):
    monkeypatch.setattr(costs, "MAX_CHANGES", 0)
    monkeypatch.setattr(merge_scheduler, "SMALL_MERGE", 0)


@pytest.fixture
def resume(monkeypatch):
    """Background merges pause until this is called."""
    resumed = threading.Event()
    monkeypatch.setattr(background_merge, "merge_segments", lambda *given: resumed.wait() and merge_segments(*given))
    yield resumed.set
    resumed.set()


def ids(matcher, a=1):
    return [match.id for match in matcher.match({"a": a})]


def add_segments():
    matcher = Matcher()
    for id_ in IDS:
        matcher.add(id_, "a = 1")
        matcher._snapshot()
    return matcher


def sizes(matcher):
    return sorted(live.entry.alive for live in matcher._snapshot().segments)


def test_changes_and_matches_go_on_during_a_merge(resume, monkeypatch):
    matcher = add_segments()
    [merge] = matcher._index.running_merges
    matcher.remove("s0")
    matcher.add("s1", "a = 2")
    assert ids(matcher) == IDS[2:]
    monkeypatch.setattr(costs, "MAX_CHANGES", 1)
    monkeypatch.setattr(costs, "BUILD_SECONDS", 60)
    matcher.add("s7", "a = 3")
    assert ids(matcher, 3) == ["s7"]
    monkeypatch.setattr(merge_scheduler, "SMALL_MERGE", 100)
    resume()
    merge.join()
    assert [ids(matcher, a) for a in (1, 2, 3)] == [IDS[2:7], ["s1"], ["s7"]]
    assert sizes(matcher) == [1, 1, 5]


def test_a_fork_waits_for_a_merge_while_matches_go_on_and_no_other_merge_begins(resume):
    matcher, seen = add_segments(), []

    def use_matchers():
        try:
            wait_for(lambda: background_merge._threads._forks, 60, "the fork did not wait")
            other = add_segments()
            seen.extend([other, ids(matcher), other._index.running_merges[0]._thread])
        finally:
            resume()

    thread = threading.Thread(target=use_matchers)
    thread.start()
    if (pid := os.fork()) == 0:
        try:
            seen[0]._index.await_merges()
            os._exit((ids(matcher), sizes(matcher), sizes(seen[0])) != (IDS, [FACTOR], [FACTOR]))
        finally:
            os._exit(1)
    thread.join()
    assert (os.waitpid(pid, 0)[1], seen[1:]) == (0, [IDS, None])
    wait_for(lambda: sizes(seen[0]) == [FACTOR], 60, "the postponed merge did not run")


def test_a_failed_merge_is_reported_once_and_later_merges_still_run_in_the_background(monkeypatch, caplog):
    def fail(*_):
        raise MemoryError("no space")

    with monkeypatch.context() as patch:
        patch.setattr(background_merge, "merge_segments", fail)
        matcher = add_segments()
        matcher._index.await_merges()
    assert (ids(matcher), len(sizes(matcher))) == (IDS, FACTOR)
    assert caplog.text.count("a merge has failed (MemoryError: no space)") == 1
    matcher.add("t", "a = 1")
    matcher._snapshot()
    assert len(matcher._index.running_merges) == 1
    matcher._index.await_merges()
    assert sizes(matcher) == [FACTOR + 1]


def test_an_interrupted_wait_leaves_the_merge_running(resume):
    matcher = add_segments()
    [merge] = matcher._index.running_merges
    previous = signal.signal(signal.SIGUSR1, signal.default_int_handler)
    timer = threading.Timer(0.05, signal.pthread_kill, (threading.get_ident(), signal.SIGUSR1))
    try:
        with pytest.raises(KeyboardInterrupt):  # noqa: PT012 (the signal may come before the wait)
            timer.start()
            merge.join()
    finally:
        signal.signal(signal.SIGUSR1, previous)
    assert not merge.poll()
    resume()
    matcher._index.await_merges()
    assert sizes(matcher) == [FACTOR]


def test_a_merge_that_an_interrupted_replacement_has_started_loses_no_subscription(monkeypatch):
    def interrupt(*given):
        advance(*given)
        raise KeyboardInterrupt

    matcher, advance = Matcher(), merge_scheduler.MergeScheduler.advance
    all_ids = [f"s{number:03}" for number in range(100)]
    matcher.add_many(dict.fromkeys(all_ids, "a = 1"))
    with monkeypatch.context() as patch:
        patch.setattr(merge_scheduler.MergeScheduler, "advance", interrupt)
        with pytest.raises(KeyboardInterrupt):
            matcher.add_many(dict.fromkeys(all_ids[:60], "a = 2"))
    assert matcher._index.running_merges
    matcher._index.await_merges()
    assert (ids(matcher), ids(matcher, 2)) == (all_ids, [])


def test_without_threads_merges_run_in_the_calling_thread(monkeypatch):
    def refuse(_):
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr(threading.Thread, "start", refuse)
    matcher = add_segments()
    assert (ids(matcher), sizes(matcher)) == (IDS, [FACTOR])


def test_a_change_waits_for_a_merge_once_segments_pile_up(resume, monkeypatch):
    matcher = add_segments()
    monkeypatch.setattr(merge_scheduler, "MAX_SEGMENTS", FACTOR)
    matcher.add("t", "a = 1")
    threading.Timer(0.05, resume).start()
    assert (ids(matcher), sizes(matcher)) == ([*IDS, "t"], [1, FACTOR])


def test_programs_that_load_add_and_save_leave_few_segments(tmp_path):
    Matcher().save(tmp_path)
    for number in range(FACTOR + 2):
        matcher = Matcher.load(tmp_path)
        matcher.add(f"s{number}", "a = 1")
        matcher.save(tmp_path)
    assert sorted(entry.alive for entry in latest(tmp_path).segments) == [1, 1, FACTOR]


def test_a_save_without_changes_merges_the_segments_that_were_loaded(tmp_path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(merge_scheduler.merge_policy, "plan", lambda *_: [])
        add_segments().save(tmp_path)
    assert len(latest(tmp_path).segments) == FACTOR
    Matcher.load(tmp_path).save(tmp_path)
    assert [entry.alive for entry in latest(tmp_path).segments] == [FACTOR]


def test_a_save_after_many_removals_leaves_them_out(tmp_path):
    matcher = Matcher()
    matcher.add_many(dict.fromkeys(IDS, "a = 1"))
    assert len(matcher) == FACTOR
    for id_ in IDS[1:]:
        matcher.remove(id_)
    matcher.save(tmp_path)
    assert [entry.segment.count for entry in latest(tmp_path).segments] == [1]


@pytest.mark.exhaustive
@pytest.mark.parametrize("work", ["merge_segments(*given)", "numpy.unique(numpy.arange(20_000))"])
def test_a_program_exits_quietly_during_a_merge(work):
    """``unique`` aborts the process if Python ends its thread, which it does to a daemon thread at the exit."""
    script = f"""
import numpy
from {__name__} import *
costs.MAX_CHANGES = merge_scheduler.SMALL_MERGE = 0
def merge_forever(*given):
    while True:
        {work}
background_merge.merge_segments = merge_forever
matcher = add_segments()
assert ids(matcher) == IDS and matcher._index.running_merges
"""
    done = subprocess.run([sys.executable, "-Wdefault", "-c", script], capture_output=True, text=True, timeout=300)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.exhaustive
def test_a_child_that_was_forked_without_python_s_hooks_exits_during_its_parent_s_merge():
    script = """
import ctypes, os, sys, time
from tocsin.index.updates.memory import background_merge
def merge_forever():
    while True:
        time.sleep(0.01)
background_merge._threads.try_start(merge_forever)
if child := ctypes.PyDLL(None).fork():
    sys.exit(os.waitpid(child, 0)[1])
"""
    assert subprocess.run([sys.executable, "-c", script], timeout=120).returncode == 0


def test_no_merge_starts_while_only_the_first_kernels_may_be_used(tmp_path):
    add_segments().save(tmp_path)  # compiles what the cache lacks
    with cached_only():
        matcher = add_segments()
    assert (matcher._index.running_merges, sizes(matcher)) == ([], [1] * FACTOR)
    matcher.save(tmp_path)
    assert sizes(matcher) == [FACTOR]
