"""The driver indexes a few changes itself, and a limit on the wait of events keeps replacements atomic."""

import json
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pyarrow as pa
import pytest

from tests.support.index.pins import pinned_versions
from tests.support.pinned import version_of_batch
from tests.support.stream.following import Following
from tests.support.stream.worker_records import absorb_task, records
from tests.support.waiting import wait_for
from tocsin.index.segments.manifest import latest, read_manifest
from tocsin.index.updates.rebuilds.garbage import collect
from tocsin.stream.commit import failpoints
from tocsin.stream.monitoring.status import status_of
from tocsin.stream.queries import driver_limit, recent_records, subscription_query
from tocsin.stream.tasks import rows
from tocsin.stream.workers import indexer


@pytest.fixture
def job(broker, tmp_path, monkeypatch):
    monkeypatch.setattr(subscription_query, "QUIET_SECONDS", 0)
    job = Following(broker.bootstrap_servers, tmp_path, partitions=2)
    yield job
    job.stop()


def follow_once(job, planned=None, clock=None):
    """Run a micro-batch without new records, which goes on to index the rest of the topic."""
    end, progress, output = job.ends.of(job.source), job.prepared.progress, job.prepared.subscriptions_output
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(subscription_query, "QUIET_SECONDS", 60)
        patch.setattr(subscription_query, "monotonic", clock or (lambda: 1_000 * output.covers(end)))
        job.batch(end=planned or progress.indexed)


def test_waiting_events_get_their_changes_indexed_without_a_pause_or_a_spark_job(job, monkeypatch):
    for name in ("QUIET", "FOLLOW", "POLL", "BUSY_POLL"):
        monkeypatch.setattr(subscription_query, f"{name}_SECONDS", 600)
    job.write("a", "v = 0")
    job.start()
    progress = job.prepared.progress
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(job.batch)
        try:
            wait_for(lambda: progress.version or running.done(), 60)
            for number in range(1, 4):
                job.write("a", f"v = {number}")
                job.write("b", None if number == 2 else f"v = {number}", partition=1)
                job.write("a", "v =")
                progress.wait_for(job.ends.of(job.source), 60)
                assert job.filters() == dict.fromkeys("a" if number == 2 else "ab", f"v = {number}")
        finally:
            progress.stop()
        running.result()
    assert job.dead_letters() == [("a", "filter.syntax")] * 3
    assert len(latest(job.index).segments) <= 4, "the partitions of a step share a segment"


@pytest.mark.parametrize(
    "place",
    ["published", *(pytest.param(p, marks=pytest.mark.exhaustive) for p in ("recorded", "offsets-sent", "committed"))],
)
def test_a_crash_while_following_loses_and_repeats_nothing_and_needs_no_rebuild(job, monkeypatch, place):
    def crash(reached):
        if reached == f"subscriptions.{place}":
            raise KeyboardInterrupt

    job.write("a", "v = 0")
    job.start()
    job.batch()
    job.write("a", "v = 1")
    job.write("early", "v =")
    follow_once(job)
    job.write("a", "v = 2")
    job.write("late", "v =", partition=1)
    with monkeypatch.context() as patch:
        patch.setattr(failpoints, "reach", crash)
        with pytest.raises(KeyboardInterrupt):
            follow_once(job)
    job.log.clear()
    job.start()
    job.write("b", "v = 3", partition=1)
    job.batch()
    job.batch()
    assert job.filters() == {"a": "v = 2", "b": "v = 3"}
    assert job.dead_letters() == [("early", "filter.syntax"), ("late", "filter.syntax")]
    assert not [line for line in job.log if "building" in line or "does not fit" in line]


def test_too_much_is_left_to_spark_whose_micro_batch_overlaps_what_was_followed(job, monkeypatch):
    job.write("a", "v = 1")
    job.start()
    job.batch()
    job.write("bad", "v =")
    job.write("c", "v = 1", partition=1)
    follow_once(job)
    job.write("b", "v = 2")
    monkeypatch.setattr(recent_records, "MAX_BYTES", 5)
    follow_once(job)
    assert (set(job.filters()), status_of(job.settings).subscription_lag) == ({"a", "c"}, 1)
    job.batch(job.frame({}), end={0: 3, 1: 0})
    assert job.filters() == {"a": "v = 1", "b": "v = 2", "c": "v = 1"}
    assert job.dead_letters() == [("bad", "filter.syntax")]
    assert latest(job.index).absorbed == {0: 3, 1: 1}
    assert latest(job.index).segments[-1].segment.count == 1


def test_after_a_slower_spark_job_the_driver_takes_more_records_but_no_more_bytes(job, monkeypatch):
    def replace_all(text):
        for id_ in "abcd":
            job.write(id_, text)

    monkeypatch.setattr(driver_limit, "MAX_DRIVER_RECORDS", 2)
    monkeypatch.setattr(subscription_query, "perf_counter", count(0, 0.25).__next__)
    monkeypatch.setattr(indexer, "thread_time_ns", count().__next__)
    replace_all("v = 0")
    job.start()
    job.batch(job.frame({}))
    replace_all("v = 1")
    follow_once(job)
    assert job.filters() == dict.fromkeys("abcd", "v = 1")
    assert job.handler.limit.records > 4
    replace_all("v = 2")
    monkeypatch.setattr(recent_records, "MAX_BYTES", 50)
    follow_once(job)
    assert job.filters() == dict.fromkeys("abcd", "v = 1")


def test_following_waits_for_a_checkpoint_that_is_a_whole_micro_batch_behind(job):
    job.write("a", "v = 0")
    job.start(max_subscriptions_per_batch=2)
    job.batch()
    planned = job.ends.of(job.source)
    for number in range(1, 4):
        job.write("a", f"v = {number}")
        follow_once(job, planned, clock=iter([0, 0, 0, 1_000]).__next__)
    assert job.filters() == {"a": "v = 2"}


def test_following_an_empty_topic_takes_no_step(broker, tmp_path, monkeypatch):
    job, steps = Following(broker.bootstrap_servers, tmp_path, partitions=1), []
    job.start()
    monkeypatch.setattr(failpoints, "reach", steps.append)
    follow_once(job, {0: 0}, clock=count().__next__)
    job.stop()
    assert steps.count("subscriptions.published") <= 1


def test_a_write_with_an_earlier_timestamp_still_wins_over_another_partition(job):
    job.write("a", "v = 0", timestamp=job.clock + 100)
    job.start()
    job.batch()
    job.write("a", "v = 1", timestamp=job.clock + 20)
    job.write("a", "v = 2", partition=1, timestamp=job.clock + 50)
    job.batch()
    assert job.filters() == {"a": "v = 1"}


def test_one_task_indexes_several_partitions_separately(tmp_path):
    parts = [records((b"s", {"filter": "v = 1"}), (b"t%d" % p, {"filter": "v = 1"}), partition=p) for p in (2, 0)]
    whole = pa.concat_batches(parts)
    output = list(indexer.index_partitions(absorb_task(tmp_path), iter([whole[:1], whole[1:3], whole[:0], whole[3:]])))
    found = map(indexer.partition_decoder.decode, rows.values_of(output, rows.Kind.SEGMENT))
    assert [(part.partition, part.segment.count) for part in found] == [(2, 2), (0, 2)]


def test_late_events_use_the_latest_version_without_a_part_of_a_replacement(job, monkeypatch):
    def replace(text):
        for id_ in "ab":
            job.producer.produce(job.source, json.dumps({"filter": text}), id_, 0, headers={"tocsin.atomic": b""})
        assert job.producer.flush(30) == 0

    def pin():
        return version_of_batch(events, next(numbers))

    job.write("a", "v = 0")
    job.start(**{"subscriptions.max_wait_seconds": 0.01})
    job.catch_up()
    events, numbers = job.plans.events().batches, iter(range(100))
    (events.checkpoint / "metadata").write_text('{"id":"query"}')
    job.write("b", "v = 0")
    assert pin() == 1
    assert "without the latest 1 subscription record" in job.log[-1]
    job.catch_up()
    replace("v = 1")
    job.step([1, 0])
    collect(job.index, superseded=0.0)
    assert (pin(), pin(), latest(job.index).version) == (2, 2, 3)
    job.catch_up()
    replace("v = 2")
    job.step([1, 0])
    collect(job.index, superseded=0.0)
    assert read_manifest(job.index, 2), "a micro-batch may still be using it"
    assert pin() == 4
    job.catch_up()
    assert pin() == 6
    assert "caught up" in job.log[-1]
    assert pinned_versions(job.index) == {6}, "only that of the last micro-batch"


def test_late_events_use_the_empty_index_during_a_first_replacement(job):
    job.start(**{"subscriptions.max_wait_seconds": 0.01})
    events = job.plans.events().batches
    (events.checkpoint / "metadata").write_text('{"id":"query"}')
    for id_ in "ab":
        job.producer.produce(job.source, json.dumps({"filter": "v = 1"}), id_, 0, headers={"tocsin.atomic": b""})
    assert job.producer.flush(30) == 0
    job.step([1, 0])
    job.prepared.progress.stop()  # a wait for the replacement would raise
    assert events.versions.wait.choose_version(lambda: 1) == 0
