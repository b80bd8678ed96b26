"""Events without a key reach the job's merge by time in the order in which one client has sent them."""

import heapq
import json
import time
from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

import tocsin
from tests.e2e.harness import set_topic_config
from tests.support.stream.console import in_process
from tests.support.stream.mock_cluster import mock_cluster
from tocsin.stream.apps.client import rotation
from tocsin.stream.apps.client.writing.event_sender import EventSender
from tocsin.stream.kafka.partitioners import partition_of


@pytest.fixture(autouse=True)
def short_stays(monkeypatch):
    monkeypatch.setattr(rotation, "STAY_SECONDS", 0.002)
    monkeypatch.setattr(rotation, "STAY_ROUND_TRIPS", 0)


def partitions(job):
    """Return the timestamp and the number of each event, by partition."""
    records = [job.records(job.topics.events, partition) for partition in (0, 1)]
    return [[(record.timestamp()[1], json.loads(record.value())["n"]) for record in own] for own in records]


def assert_merges_in_order(found, count):
    for streams in (found, found[::-1]):  # whichever partition wins a tie
        assert [n for _, n in heapq.merge(*streams, key=lambda pair: pair[0])] == list(range(count))


def slowly(count):
    for n in range(count):
        time.sleep(0.003 * (n % 500 == 0))
        yield {"n": n}


def test_a_long_stream_uses_all_partitions_and_merges_in_order(job, client):
    assert client.publish_many(slowly(5000)) == 5000
    found = partitions(job)
    assert all(found)
    assert_merges_in_order(found, 5000)


@pytest.mark.parametrize("options", [[], ["--timestamp=2026-05-01T08:00:00Z"]])
def test_the_rows_of_a_file_merge_in_order(job, options):
    settings = [f"--set=kafka.bootstrap_servers={job.bootstrap}", f"--set=topics.events={job.topics.events}"]
    rows = "n,fridge\n" + "".join(f"{n},top\n" for n in range(5000))
    assert in_process("publish", "-", *settings, *options, stdin=rows).exit_code == 0
    assert_merges_in_order(partitions(job), 5000)


def test_events_stay_in_one_partition_from_the_first_stated_time_on(job, client):
    times = [datetime(2026, 5, 1, tzinfo=UTC), None] * 1000
    client.publish_many(slowly(2000), timestamps=times, keys=[None, None, "", ""] * 500)
    assert sorted([n for _, n in own] for own in partitions(job)) == [[], list(range(2000))]


def test_many_calls_rotate_and_merge_in_order_with_one_request_for_metadata(job, client, monkeypatch):
    listings, list_partitions = [], EventSender._available_partitions
    monkeypatch.setattr(rotation, "LISTING_SECONDS", 3600)
    monkeypatch.setattr(EventSender, "_available_partitions", lambda self: listings.append(1) or list_partitions(self))
    for n in range(0, 150, 3):
        client.publish({"n": n})
        client.publish_many([{"n": n + 1}, {"n": n + 2}])
    found = partitions(job)
    assert (all(found), len(listings)) == (True, 1)
    assert_merges_in_order(found, 150)


def test_stated_times_keep_one_partition_while_other_calls_rotate(client):
    stated, others = set(), set()
    for _ in range(6):
        stated.add(client.publish({}, timestamp=datetime(2026, 5, 1, tzinfo=UTC)).partition)
        others.add(client.publish({}).partition)
        time.sleep(0.003)
    assert (len(stated), others) == (1, {0, 1})


def test_a_partition_that_has_refused_an_event_is_left(job, client, monkeypatch):
    monkeypatch.setattr(rotation, "STAY_SECONDS", 3600)
    set_topic_config(job.bootstrap, job.topics.events, "message.timestamp.before.max.ms", "3600000")
    first = client.publish({}, timestamp=datetime.now(UTC)).partition
    with pytest.raises(tocsin.TocsinError, match="timestamp"):
        client.publish({}, timestamp=datetime(2001, 1, 1, tzinfo=UTC))
    assert [client.publish({}, timestamp=time).partition for time in (None, datetime.now(UTC))] == [1 - first] * 2


def test_events_with_a_key_keep_its_partition(job, client):
    keys = [None if n % 2 else f"k{n}" for n in range(1000)]
    client.publish_many(slowly(1000), keys=keys)
    for partition, own in enumerate(partitions(job)):
        assert {partition_of(keys[n].encode(), "consistent", 2) for _, n in own if keys[n]} == {partition}


def test_an_empty_key_keeps_the_partition_that_javas_partitioner_gives_it(job):
    subscriptions = replace(job.settings.subscriptions, partitioner="murmur2")
    with tocsin.Client(settings=replace(job.settings, subscriptions=subscriptions)) as client:
        client.publish_many(slowly(2000), keys=[""] * 2000)
    assert len(partitions(job)[partition_of(b"", "murmur2", 2)]) == 2000


def test_the_next_partition_gets_no_event_before_the_earlier_ones_are_acknowledged(client):
    with client.event_sender() as sender:
        for sent in range(5):
            sender.send(None, b"{}")
            assert sender.acknowledged >= sent
            time.sleep(0.003)


def test_a_partition_without_a_leader_is_passed_over():
    with mock_cluster() as cluster:
        cluster.create_topic("tocsin.events")
        cluster.elect("tocsin.events", 1, -1)
        with tocsin.Client(cluster.bootstrap_servers) as client, client.event_sender() as sender:
            used = set()
            for _ in range(6):
                sender.send(None, b"{}")
                sender.flush()
                used.add(sender.last.partition())
                time.sleep(0.003)
    assert used == {0, 2}
