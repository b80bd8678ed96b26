"""Consumer groups of `Client.notifications` with several members and topics, on the real broker."""

import json
import uuid
from contextlib import ExitStack, closing

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

import tocsin
from tests.support.stream.own_topics import settings_of_its_own
from tests.support.waiting import wait_for
from tocsin.stream.apps.client.reading import topic_watch
from tocsin.stream.kafka import client_config, clients
from tocsin.stream.kafka.groups import describe_group
from tocsin.stream.kafka.topics import ensure_topics

PATIENCE = 60


@pytest.fixture
def settings(broker):
    heartbeat = 'kafka.client={"heartbeat.interval.ms": "100"}'  # tells the members of a rebalance
    settings = settings_of_its_own(broker, "topics.partitions=1", f"topics.outputs=o{uuid.uuid4().hex}", heartbeat)
    ensure_topics(settings)
    return settings


def notify(settings, offset):
    """Write one notification to each output topic, and return their events' topics and offsets."""
    producer, topics = Producer(client_config.common(settings)), settings.topics.notification_topics
    producer.list_topics(timeout=PATIENCE)
    for topic in topics:
        event = {"topic": topic, "partition": 0, "offset": offset, "key": None, "time": None}
        value = {"subscription": "s", "score": 1.0, "rank": 1, "event": event, "labels": {}}
        producer.produce(topic, json.dumps(value))
    assert producer.flush(PATIENCE) == 0
    return {(topic, offset) for topic in topics}


def poll(member):
    return {(match.event.topic, match.event.offset) for match in member.poll(0.01)}


def receive(expected, *members):
    """Read until the expected matches have arrived, and return each member's share. Earlier ones may repeat."""
    shares = [set() for _ in members]

    def is_complete():
        for share, member in zip(shares, members, strict=True):
            share.update(poll(member) & expected)
        return set().union(*shares) == expected

    wait_for(is_complete, PATIENCE, "a match was lost")
    return shares


def test_members_share_the_topics_and_inherit_what_one_has_not_handled(settings):
    group = settings.job.name

    def is_shared():
        poll(first)
        poll(second)
        found = clients.retry_transient(lambda: describe_group(settings, group, client_config.REQUEST_SECONDS))
        return [len(member.assignment.topic_partitions) for member in found.members] == [1, 1]

    with ExitStack() as cleanup:
        client = cleanup.enter_context(tocsin.Client(settings=settings))
        first = cleanup.enter_context(client.notifications("s", group=group))
        receive(notify(settings, 0), first)
        with client.notifications("s", group=group) as second:
            wait_for(is_shared, PATIENCE, "one member has both topics")
            assert [len(share) for share in receive(notify(settings, 1), first, second)] == [1, 1]
            last = notify(settings, 2)
            wait_for(lambda: poll(second) & last, PATIENCE)
        receive(last, first)


def test_a_commit_has_the_leader_epoch_by_which_kafka_detects_a_truncated_log(settings):
    group, topic = settings.job.name, settings.topics.notifications
    with tocsin.Client(settings=settings) as client, client.notifications(group=group, auto_commit=False) as member:
        receive(notify(settings, 0) & {(topic, 0)}, member)
        member.commit()
    with closing(Consumer(client_config.group_reader(settings, group))) as consumer:
        (place,) = consumer.committed([TopicPartition(topic, 0)], PATIENCE)
    assert (place.offset, place.leader_epoch) == (1, 0)


def test_a_member_reports_that_the_topic_was_deleted(settings, monkeypatch):
    monkeypatch.setattr(topic_watch, "INTERVAL_SECONDS", 0.05)
    admin, topic = clients.admin(settings), settings.topics.notifications
    with tocsin.Client(settings=settings) as client, client.notifications("s", group=settings.job.name) as member:
        receive(notify(settings, 0), member)
        admin.delete_topics([topic])[topic].result(PATIENCE)
        monkeypatch.setattr(topic_watch, "OUTAGE_SECONDS", 0.5)
        with pytest.raises(tocsin.TocsinError, match="the topic was deleted"):
            member.poll(PATIENCE)


def test_a_member_can_leave_the_assignment_to_the_brokers(broker):
    settings = settings_of_its_own(broker, 'kafka.client={"group.protocol": "consumer"}')
    ensure_topics(settings)
    with tocsin.Client(settings=settings) as client, client.notifications(group=settings.job.name) as member:
        assert member.poll(0) == []
