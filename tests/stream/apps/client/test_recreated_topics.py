"""A running client follows a topic that was deleted and created again, with more partitions or fewer."""

from contextlib import suppress
from datetime import UTC, datetime

import pytest
from confluent_kafka import KafkaError
from confluent_kafka.admin import AdminClient, NewTopic

import tocsin
from tests.support.waiting import wait_for
from tocsin.stream.apps.client.reading import topic_watch
from tocsin.stream.apps.client.reading.reader import TopicReader
from tocsin.stream.apps.client.writing.sender import Sender
from tocsin.stream.kafka import clients
from tocsin.stream.kafka.partitioners import partition_of

IDS = [f"s{number}" for number in range(12)]

with_other_counts = pytest.mark.parametrize("partitions", [1, 5])


def recreate(job, topic, partitions):
    job.delete_topic(topic)
    admin = AdminClient({"bootstrap.servers": job.bootstrap})
    config = {"cleanup.policy": "compact"} if topic == job.source else {}
    admin.create_topics([NewTopic(topic, partitions, config=config)])[topic].result(30)
    wait_for(lambda: job.ends.partitions_now(topic) == partitions, 30)
    job.ends.clear_cache()
    assert len(job.ends.of(topic)) == partitions


@with_other_counts
def test_a_removal_reaches_every_partition(job, client, partitions):
    client.unsubscribe("earlier")
    recreate(job, job.source, partitions)
    client.unsubscribe("s")
    assert job.ends.of(job.source) == dict.fromkeys(range(partitions), 1)


@with_other_counts
@pytest.mark.parametrize("earlier", ["subscribe", "publish"])
def test_a_fixed_partitioner_uses_the_present_partitions(job, partitions, earlier):
    job.configure(**{"subscriptions.partitioner": "murmur2"})
    with tocsin.Client(settings=job.settings) as client:
        client.subscribe("earlier", "a = 1") if earlier == "subscribe" else client.publish({})
        recreate(job, job.source, partitions)
        found = [client.subscribe(id_, "a = 1").partition for id_ in IDS]
    assert found == [partition_of(id_.encode(), "murmur2", partitions) for id_ in IDS]


def test_the_producer_is_replaced_only_with_the_topic_because_it_would_keep_the_old_leaders(job, client):
    client.subscribe("s", "a = 1")
    producer = client.connection.producer()
    client.subscribe("s", "a = 2")
    assert client.connection.producer() is producer
    recreate(job, job.source, 2)
    client.subscribe("s", "a = 3")
    assert client.connection.producer() is not producer


def test_a_write_to_a_deleted_topic_says_so(job, client, monkeypatch):
    monkeypatch.setattr(clients, "MISSING_SECONDS", 0)
    client.unsubscribe("s")
    job.delete_topic(job.source)
    with pytest.raises(tocsin.RetriableError, match="was deleted; create it"):
        client.unsubscribe("s")


def test_the_progress_of_the_job_includes_the_new_partitions(job, client):
    assert client.connection.indexed() == {}
    recreate(job, job.source, 5)
    with tocsin.Client(settings=job.settings) as other:
        other.unsubscribe("s")
    job.start()
    job.catch_up()
    assert client.connection.indexed() == dict.fromkeys(range(5), 1)


@pytest.mark.parametrize("has_keys", [True, False])
def test_publishing_to_fewer_partitions_fails_at_most_once_and_can_be_repeated(job, client, has_keys):
    def publish(id_):
        return client.publish({}, key=id_ if has_keys else None, timestamp=datetime.now(UTC))

    if not has_keys:
        client.connection.rotation.choose(True, lambda: [1])
    assert 1 in {publish(id_).partition for id_ in IDS}
    recreate(job, job.topics.events, 1)
    for id_ in IDS:
        with suppress(tocsin.RetriableError):
            publish(id_)
    assert job.ends.of(job.topics.events)[0] >= len(IDS) - 1


@pytest.mark.parametrize("code", [KafkaError._UNKNOWN_PARTITION, KafkaError._DESTROY])
def test_both_reports_of_a_vanished_partition_invite_another_attempt(job, client, code):
    """Which of them librdkafka gives depends on a race between its threads."""
    sender = Sender(job.settings, job.topics.events, client.connection)
    sender._delivered(KafkaError(code), None)
    with pytest.raises(tocsin.RetriableError, match="partitions have changed"):
        sender.serve(0)


def test_an_event_is_replayed_although_its_partition_is_gone(job, client):
    letter = tocsin.DeadLetter("event.json", "", job.topics.events, 7, 0, 0, b"key", b"{}")
    assert client.replay([letter]).sent == [letter]


def test_a_stream_tells_of_a_topic_that_was_replaced_between_two_reads(job, monkeypatch, recwarn):
    monkeypatch.setattr(topic_watch, "INTERVAL_SECONDS", 0.05)
    first, other = job.topics.notifications, job.topics.dead_letters
    with TopicReader(job.settings, first, False, others=[other]) as reader:
        wait_for(lambda: reader.read(0.05) or len(reader._watch._ids) == 2, 30)
        recreate(job, other, 2)
        wait_for(lambda: reader.read(0.05) or any(f"{other} was created again" in str(one) for one in recwarn), 30)
        recreate(job, first, 2)
        with pytest.raises(tocsin.TocsinError, match="the topic was deleted"):
            wait_for(lambda: reader.read(0.05), 30)


def test_a_stream_tells_of_a_topic_that_was_replaced_before_its_first_read(job, client):
    with client.notifications(timeout=10) as stream:
        recreate(job, job.topics.notifications, 2)
        with pytest.raises(tocsin.TocsinError, match="the topic was deleted"):
            next(stream)
