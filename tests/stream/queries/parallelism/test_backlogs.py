"""Which backlogs are split, and which get advice."""

import math
from dataclasses import replace
from types import SimpleNamespace

import pytest

from tests.support.stream.worker_records import records
from tocsin.stream.base.common.offsets import SourceTopics
from tocsin.stream.commit.task_report import TaskReport, reports_of
from tocsin.stream.queries.parallelism import splitter as splitting
from tocsin.stream.queries.parallelism.idle_advice import IdleAdvice
from tocsin.stream.queries.parallelism.load import BatchLoad, estimate_shard_reports
from tocsin.stream.queries.parallelism.piece_size import choose_piece_size
from tocsin.stream.queries.parallelism.splitter import RangeSplitter
from tocsin.stream.spark.task_functions import match_shard
from tocsin.stream.tasks.rows import SCHEMA, Counts
from tocsin.stream.tasks.spool import SpoolPlan, inline_share

HOT = [80_000, *[8_000] * 15]


def load_of(sizes, cores=16, piece_size=None, event_us=60, reading=0.0, other_seconds=0.2, **changes):
    tasks = []
    for slot, size in enumerate(sizes):
        pieces = math.ceil(size / (piece_size or size))
        records = size // pieces
        tasks += pieces * [TaskReport(f"host{slot % 4}", slot, 0, 0, records, reading, records * event_us / 1e6)]
    times = [task.matching for task in tasks]
    seconds = max(*times, sum(times) / cores) + reading + other_seconds
    load = BatchLoad(dict(enumerate(sizes)), tasks, Counts(), None, 1, {}, seconds, 0.0, 0, cores, True)
    return replace(load, **changes)


def tasks_over_time(sizes, cores, needs_shuffle=False, **times):
    size, counts = None, []
    for _ in range(9):
        load = load_of(sizes, cores, size, **times)
        counts.append(len(load.tasks))
        size = choose_piece_size(load, sum(sizes), needs_shuffle, 1_000)
    return counts


@pytest.mark.parametrize("needs_shuffle", [False, True])
@pytest.mark.parametrize(
    ("sizes", "cores", "tasks"),
    [
        ([30_000], 2, 2),
        ([30_000], 1, 1),
        ([30_000] * 4, 16, 16),
        ([30_000] * 5, 16, 15),
        (HOT, 16, 24),
        ([30_000] * 16, 16, 16),
        ([9_000, 9_500, 10_000, 10_500], 2, 4),
        ([5_000] * 100, 16, 100),
    ],
)
def test_the_pieces_fill_the_cores_and_even_partitions_stay_whole(sizes, cores, tasks, needs_shuffle):
    assert tasks_over_time(sizes, cores, needs_shuffle)[-2:] == [tasks, tasks]


def test_the_readers_at_most_double():
    assert tasks_over_time([100_000], 16)[:6] == [1, 2, 4, 8, 16, 16]


def test_costly_events_fill_many_cores_in_the_smallest_full_micro_batch():
    assert 56 <= tasks_over_time([20_000], 64, event_us=5_000)[-1] <= 64


def test_nothing_is_split_for_little_gain():
    assert set(tasks_over_time([2_000], 16, event_us=400)) == {1}
    assert set(tasks_over_time([30_000], 16, other_seconds=30)) == {1}
    assert [tasks_over_time([6_000], 2, needs_shuffle)[-1] for needs_shuffle in (False, True)] == [2, 1]


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now=1.0, monotonic=lambda: clock.now)
    monkeypatch.setattr(splitting, "time", clock)
    return clock


def splits_after(splitter, record_bytes=300, heap=2**30, sizes=(30_000,), can_shuffle=True, **changes):
    splitter._heap_bytes = lambda: heap
    splitter.can_shuffle = can_shuffle
    load = load_of(sizes, **changes)
    load.tasks[0].record_bytes = record_bytes
    return splitter._choose(load, 30_000) is not None


def test_the_polls_of_the_pieces_must_fit_the_heap_even_some_time_after_large_records():
    splitter = RangeSplitter()
    assert splits_after(splitter, record_bytes=10_000)
    assert not splits_after(splitter, record_bytes=200_000)
    assert not any(splits_after(splitter) for _ in range(100))
    assert splits_after(splitter, heap=2**34)


def test_the_waits_of_quiet_partitions_do_not_keep_a_hot_one_whole():
    splitter = RangeSplitter()
    assert all(splits_after(splitter, sizes=[30_000, *[20] * 63], reading=0.04) for _ in range(2))


def test_the_cold_first_read_of_an_executor_starts_no_pause(clock):
    splitter = RangeSplitter()
    assert splits_after(splitter, reading=5.0)
    assert splits_after(splitter)
    with_new_executor = load_of([30_000], piece_size=15_000)
    with_new_executor.tasks[1] = TaskReport("another", 0, 0, 0, 15_000, 5.0, 0.9)
    assert splitter._choose(with_new_executor, 30_000) is not None


def test_only_a_backlog_whose_output_fits_on_a_disk_is_split():
    assert splits_after(RangeSplitter(), event_bytes=2_000)
    assert not splits_after(RangeSplitter(), event_bytes=1_000_000)
    assert splits_after(RangeSplitter(), event_bytes=1_000_000, can_shuffle=False)  # for the driver to commit
    assert not splits_after(RangeSplitter(), is_backlog=False)


@pytest.mark.parametrize(("reading", "pause"), [(3.8, 20), (1_000, 300)])
def test_a_wait_for_the_brokers_pauses_splitting(clock, reading, pause):
    splitter = RangeSplitter()
    assert splits_after(splitter)
    assert not splits_after(splitter, reading=reading)
    clock.now += pause - 1
    assert not splits_after(splitter)
    clock.now += 2
    assert splits_after(splitter)


@pytest.mark.parametrize(
    ("tasks", "sizes", "pieces"), [(2, [10, 3], None), (3, [11, 3], 3), (5, [9, 3], 5), (2, [11, 3], 3)]
)
def test_in_doubt_a_frame_is_split(tasks, sizes, pieces):
    splitter = RangeSplitter()
    splitter.piece_size = 10
    frame = SimpleNamespace(rdd=SimpleNamespace(getNumPartitions=lambda: tasks))
    assert splitter.count_pieces(frame, dict(enumerate(sizes))) == pieces


@pytest.mark.parametrize(("partitions", "pieces"), [(1, 2), (4, 64), (32, 64), (64, 20)])
def test_pieces_return_no_more_than_as_many_partitions(partitions, pieces):
    plan = SpoolPlan("", inline_share(8_000_000, partitions)).for_pieces(partitions, pieces)
    assert plan.inline_bytes == inline_share(8_000_000, max(partitions, pieces))


def advice_for(*loads, may_split=True):
    log = []
    advice = IdleAdvice(SourceTopics(("orders", "clicks")), log.append)
    for load in loads:
        advice.observe(load, may_split)
    return log


def with_slow_tasks(slots, daemon=0):
    load = load_of([10_000] * 16, seconds=3.2)
    for slot in slots:
        load.tasks[slot].matching *= 5
        load.tasks[slot].daemon = daemon
    return load


def with_shards(shards):
    load = load_of([30_000] * 2)
    return replace(load, tasks=estimate_shard_reports([], Counts(match_ns=shards * 36 * 10**8), load.sizes, shards))


@pytest.mark.parametrize(
    ("load", "words"),
    [
        (load_of([30_000] * 4, seconds=1.8), "keeps 25% of 16 cores busy, because its events are in only 4 partitions"),
        (load_of(HOT[::-1]), "partition 7 of clicks is hot, with 40% of the events"),
        (load_of(HOT, piece_size=8_000, writing={0: 2.0}, seconds=3.0), "partition 0 of orders is hot"),
        (with_slow_tasks([1, 5, 9, 13]), "an executor on host1 is slow"),
        (with_slow_tasks([1, 5], daemon=7), "an executor on host1 is slow"),
        (with_slow_tasks([5], daemon=7), "partition 2 of clicks has costly events, or a slow core on host1"),
        (with_shards(2), "only 2 partitions"),
    ],
)
def test_idle_cores_are_explained_once(load, words):
    assert advice_for(*[load] * 4, load_of([10], is_backlog=False), *[load] * 4) == []
    [line] = advice_for(*[load] * 20)
    assert words in line
    assert "split_partitions" not in line
    assert "split_partitions" in advice_for(*[load] * 20, may_split=False)[0]


@pytest.mark.parametrize(
    "load",
    [
        load_of([30_000] * 16),
        load_of([30_000] * 4, piece_size=7_500),
        with_shards(8),
        load_of([30_000] * 4, reading=1.9),
        load_of([30_000] * 4, is_backlog=False),
        load_of([30_000] * 4, other_seconds=5),  # the driver's writing has its own advice
        load_of([30_000], tasks=[]),  # only aborted records
    ],
)
def test_a_healthy_or_waiting_job_gets_no_advice(load):
    assert advice_for(*[load] * 20) == []


def test_a_job_that_is_still_adding_pieces_gets_no_advice():
    assert advice_for(*(load_of([2**22], 256, 2 ** (22 - step)) for step in range(9))) == []


def test_the_tasks_of_shards_report_their_waits():
    def match_nothing(batches):
        return [batch for batch in batches if not batch.num_rows]

    source = iter([records((None, {"x": 1}), (None, {"x": 2}))])
    [row] = match_shard(SourceTopics.of("events"), match_nothing, source)
    [report] = reports_of([row.select(SCHEMA.names)])
    assert report.records == 2
    report.reading = 3.0
    estimates = estimate_shard_reports([report, report], Counts(), {0: 10, 1: 20}, 2)
    assert [estimate.reading for estimate in estimates] == pytest.approx([1, 2, 1, 2])
