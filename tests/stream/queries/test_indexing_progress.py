"""Events outwait a micro-batch of subscriptions that advances, and time out on one that is stuck."""

import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from tests.support.stream.subscription_batches import Frame, batches_of
from tests.support.stream.worker_records import records
from tests.support.waiting import wait_for
from tocsin.index.engines.block.building.compiler.mode_scores import ModeReader
from tocsin.schemas.errors import TocsinError
from tocsin.stream.commit import progress as progress_module
from tocsin.stream.queries.indexing_watch import IndexingWatch
from tocsin.stream.state.store import StateStore
from tocsin.stream.tasks import pieces, spool
from tocsin.stream.workers import indexer, task_progress

TIMEOUT, STEP = 120, 50
END = {0: 9}
RECORDS = records(*((b"s%d" % number, {"filter": "v = 1", "mode": "relaxed"}) for number in range(5)))
STAGES = {"read": (indexer, "check_engine"), "compiled": (ModeReader, "read"), "recorded": (StateStore, "find")}


class SlowIndexing:
    """A micro-batch that stops before each subscription of one stage, and an event query that waits for it."""

    def __init__(self, folder, monkeypatch, stage, pool):
        self.now, self.reached, self.may_go = 0.0, threading.Semaphore(0), threading.Semaphore(0)
        self.batches = batches_of(folder)
        self.progress = self.batches.progress
        monkeypatch.setattr(progress_module, "time", SimpleNamespace(monotonic=lambda: self.now))
        monkeypatch.setattr("tocsin.stream.workers.task_progress.REPORT_SECONDS", 0.0)
        monkeypatch.setattr("tocsin.stream.queries.indexing_watch.POLL_SECONDS", 0.005)
        monkeypatch.setattr(pieces, "BYTES_AT_ONCE", 1)
        function = getattr(*STAGES[stage])

        def gated(*arguments, **options):
            self.reached.release()
            assert self.may_go.acquire(timeout=60)
            return function(*arguments, **options)

        monkeypatch.setattr(*STAGES[stage], gated)
        self.events = pool.submit(self.progress.wait_for, END, TIMEOUT)
        self.indexing = pool.submit(self.batches, Frame(RECORDS), 0)

    def pass_time(self, seconds):
        with self.progress._changed:
            self.now += seconds
            self.progress._changed.notify_all()


@pytest.fixture
def slow(tmp_path, monkeypatch, stage):
    with ThreadPoolExecutor(2) as pool:
        slow = SlowIndexing(tmp_path, monkeypatch, stage, pool)
        yield slow
        slow.may_go.release(100)
        slow.progress.stop()


@pytest.mark.parametrize("stage", STAGES)
def test_events_wait_for_as_long_as_a_stage_advances(slow, stage):
    assert slow.reached.acquire(timeout=60)
    for _ in range(4):
        before = slow.progress.awaited_steps
        slow.may_go.release()
        assert slow.reached.acquire(timeout=60)
        wait_for(lambda before=before: slow.progress.awaited_steps > before, 60)
        slow.pass_time(STEP)
    assert slow.now > TIMEOUT
    wait_for(lambda: f"{5 if stage == 'compiled' else 4} {stage}" in slow.progress.activity, 60)
    slow.may_go.release(100)
    assert slow.events.result(60) == 1
    slow.indexing.result(60)
    wait_for(lambda: not slow.progress.activity, 60)


@pytest.mark.parametrize("stage", STAGES)
def test_events_time_out_if_a_stage_is_stuck(slow, stage):
    assert slow.reached.acquire(timeout=60)
    wait_for(lambda: slow.pass_time(TIMEOUT) or slow.events.done(), 60)
    with pytest.raises(TocsinError, match="made no progress for 120 s"):
        slow.events.result()


def test_the_repeated_steps_of_a_postponed_micro_batch_are_no_progress(tmp_path, monkeypatch):
    monkeypatch.setattr(task_progress, "REPORT_SECONDS", 0.0)
    progress, steps = progress_module.IndexProgress(0, {}), []
    watch = IndexingWatch(progress, str(tmp_path), END)
    watch.follow_tasks()
    for count in (3, 2, 3, 4):
        spool.clear(tmp_path)
        task = task_progress.TaskProgress(str(tmp_path))
        for _ in range(count):
            task.count_record()
        watch.poll()
        steps.append(progress.steps)
    assert steps == [1, 1, 1, 2]
    assert len(list(tmp_path.iterdir())) == 1
