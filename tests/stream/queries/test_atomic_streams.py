"""Events get whole transactions of atomic changes, and are not starved by a producer that always has one open."""

import json
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest
from confluent_kafka import Producer

from tests.e2e.harness import quiet
from tests.support.stream.following import Following
from tests.support.waiting import wait_for
from tocsin.stream.commit import failpoints
from tocsin.stream.queries import recent_records, subscription_query
from tocsin.stream.state import barrier

PATIENCE = 60


class Feed:
    """A transactional producer that changes one id in each of two partitions."""

    def __init__(self, job, name):
        self._job, self._name = job, name
        self._producer = Producer(quiet(job.bootstrap) | {"transactional.id": f"{job.source}-{name}"})
        self._producer.init_transactions(PATIENCE)

    def begin(self, number, partitions=(0, 1)):
        self._producer.begin_transaction()
        for partition in partitions:
            value, key = json.dumps({"filter": f"v = {number}"}), f"{self._name}{partition}"
            self._producer.produce(self._job.source, value, key, partition, headers={"tocsin.atomic": b""})
        assert self._producer.flush(PATIENCE) == 0

    def commit(self):
        self._producer.commit_transaction(PATIENCE)


@pytest.fixture
def job(broker, tmp_path, monkeypatch):
    monkeypatch.setattr(subscription_query, "QUIET_SECONDS", 0)
    job = Following(broker.bootstrap_servers, tmp_path, partitions=2)
    yield job
    job.stop()


@pytest.fixture
def start_event(job):
    """Return a function that starts an event's wait for a version, and returns the future of that version's filters."""

    def visible():
        with job.prepared.state.barrier.passed(job.prepared.progress, job.log.append):
            return job.filters()

    with ThreadPoolExecutor(1) as pool:
        yield lambda: pool.submit(visible)
        job.prepared.progress.stop()


def index_inside_the_second_transaction(job, feed):
    feed.begin(1)
    feed.commit()
    feed.begin(2)
    job.batch()
    assert job.filters() == {"a0": "v = 1", "a1": "v = 1"}


@pytest.mark.parametrize("route", ["driver", "workers", "following"])
def test_an_event_does_not_wait_for_transactions_after_a_boundary(job, start_event, monkeypatch, route):
    job.start()
    index_inside_the_second_transaction(job, feed := Feed(job, "a"))
    progress, event = job.prepared.progress, start_event()
    feed.commit()
    wait_for(lambda: job.prepared.state.barrier.find_stop(progress.indexed, {0: 99, 1: 99}), PATIENCE)
    feed.begin(3)
    feed.commit()
    feed.begin(4)

    monkeypatch.setattr(failpoints, "reach", lambda at: at == "subscriptions.committed" and event.result(PATIENCE))
    if route == "following":
        end, output = job.ends.of(job.source), job.prepared.subscriptions_output
        monkeypatch.setattr(subscription_query, "QUIET_SECONDS", 60)
        monkeypatch.setattr(subscription_query, "monotonic", lambda: 1_000 * output.covers(end))
        job.batch(end=progress.indexed)
    elif route == "workers":
        monkeypatch.setattr(recent_records, "MAX_BYTES", 5)
        job.batch(job.frame(progress.indexed))
    else:
        job.batch()
    assert event.result(PATIENCE) == {"a0": "v = 2", "a1": "v = 2"}
    assert job.filters() == {"a0": "v = 3", "a1": "v = 3"}
    feed.commit()


def test_a_plain_producer_that_writes_between_all_requests_hides_no_boundary(job, start_event, monkeypatch):
    job.start()
    index_inside_the_second_transaction(job, feed := Feed(job, "a"))
    own, high_watermarks = job.prepared.state.barrier, job.prepared.state.barrier._high_watermarks
    monkeypatch.setattr(own, "_high_watermarks", lambda: (job.write("plain", "v = 0"), high_watermarks())[1])
    event = start_event()
    feed.commit()
    wait_for(lambda: own.find_stop(job.prepared.progress.indexed, {0: 10**6, 1: 10**6}), PATIENCE)
    feed.begin(3)
    feed.commit()
    feed.begin(4)
    monkeypatch.setattr(failpoints, "reach", lambda at: at == "subscriptions.committed" and event.result(PATIENCE))
    job.batch()
    assert event.result(PATIENCE).items() >= {"a0": "v = 2", "a1": "v = 2"}.items()
    feed.commit()


def test_offsets_before_an_atomic_record_are_no_boundary_even_if_it_is_not_committed(job):
    job.write("plain", "v = 0")
    before = job.ends.of_all_records(job.source)
    (feed := Feed(job, "a")).begin(1)
    assert barrier.has_only_plain_records(job.settings, {}, before)
    assert not barrier.has_only_plain_records(job.settings, {}, job.ends.of_all_records(job.source))
    feed.commit()


def test_with_a_limit_on_the_wait_the_version_still_moves_on(job):
    job.start(**{"subscriptions.max_wait_seconds": 0.01})
    limit, progress = job.plans.events().batches.versions.wait, job.prepared.progress
    index_inside_the_second_transaction(job, feed := Feed(job, "a"))
    feed.commit()
    job.await_commit_markers()
    limit.wait(lambda: progress.indexed)
    feed.begin(3)
    feed.commit()
    feed.begin(4)
    job.batch()
    assert limit.choose_version(lambda: progress.version) == progress.version - 1
    feed.commit()


def test_overlapping_transactions_hold_events_back_and_say_so(job, start_event, monkeypatch):
    monkeypatch.setattr(barrier, "LOG_SECONDS", 0.2)
    job.start()
    first, second, progress, numbers = Feed(job, "a"), Feed(job, "b"), job.prepared.progress, count(1)
    second.begin(0, partitions=[1])
    first.begin(0)
    first.commit()
    wait_for(lambda: job.ends.of(job.source)[0], PATIENCE)
    job.batch()
    assert job.filters() == {"a0": "v = 0"}, "the other transaction hides the rest"
    event, reports, note = start_event(), [], progress.note_transaction
    monkeypatch.setattr(progress, "note_transaction", lambda awaited: (reports.append(awaited), note(awaited)))
    number = 0

    def is_reported_after_another():
        nonlocal number
        first.begin(number := next(numbers))
        first.commit()
        job.batch()
        return any(reports)

    wait_for(is_reported_after_another, PATIENCE)
    assert not event.done()
    report = next(filter(None, reports))
    assert "without an open transaction" in report.describe()
    assert report.describe_hang() is None
    assert report._replace(since=report.since - barrier.HANGING_SECONDS).describe_hang() == report.describe()
    second.commit()
    job.catch_up()
    assert event.result(PATIENCE) == {"a0": f"v = {number}", "a1": f"v = {number}", "b1": "v = 0"}
    assert progress.open_transaction is None
