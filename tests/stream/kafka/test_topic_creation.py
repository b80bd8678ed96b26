"""New topics get three replicas where that is possible, whatever the brokers' default."""

from concurrent.futures import Future

import pytest
from confluent_kafka import KafkaError, KafkaException

import tocsin
from tests.faults.cluster import started_cluster
from tests.support.stream.brokers import Broker
from tests.support.stream.own_topics import settings_of_its_own
from tests.support.waiting import wait_for
from tocsin.stream.kafka import clients, topic_creation, topics
from tocsin.stream.kafka.finalization import AdminClient


def replicas(settings):
    """Return the replication factors of a job's topics, and the number of those topics."""
    known = clients.admin(settings).list_topics(timeout=60).topics
    own = [topic for name, topic in known.items() if name.startswith(settings.job.name)]
    return {len(partition.replicas) for topic in own for partition in topic.partitions.values()}, len(own)


@pytest.mark.slow
def test_every_route_creates_three_replicas_unless_the_setting_says_otherwise(tmp_path):
    with started_cluster(tmp_path, "default.replication.factor=1\nmin.insync.replicas=1\n") as cluster:
        wait_for(cluster.is_healthy, 120)
        settings = settings_of_its_own(cluster)
        with tocsin.Client(settings=settings) as client:
            client.subscribe("s", "a = 1")
        topics.ensure_state_topic(settings)
        topics.ensure_alert_topic(settings)
        wait_for(lambda: replicas(settings) == ({3}, 6), 60)

        for given, expected in (2, 2), (-1, 1):
            topics.ensure_topics(settings := settings_of_its_own(cluster, f"topics.replication_factor={given}"))
            wait_for(lambda settings=settings, expected=expected: replicas(settings) == ({expected}, 4), 60)

        cluster.brokers[3].stop()
        wait_for(lambda: len(clients.admin(settings).list_topics(timeout=60).brokers) == 2, 120)
        topics.ensure_topics(settings := settings_of_its_own(cluster))
        wait_for(lambda: replicas(settings) == ({3}, 4), 60, "a broker that is down counts too")


@pytest.mark.slow
def test_a_high_default_is_not_lowered():
    with (
        Broker(properties="default.replication.factor=4\n") as broker,
        pytest.raises(tocsin.TocsinError, match=r"replication factor of 4 cannot be reached.*topics\.replication_f"),
    ):
        topics.ensure_topics(settings_of_its_own(broker))


def test_the_brokers_default_is_named_because_a_separate_controller_has_its_own(broker, monkeypatch):
    create, asked = AdminClient.create_topics, []

    def note_factor(client, new, **options):
        asked.append(new[0].replication_factor)
        return create(client, new, **options)

    monkeypatch.setattr(AdminClient, "create_topics", note_factor)
    monkeypatch.setattr(topic_creation, "_read_default_factor", lambda _: 4)
    topics.ensure_topics(settings_of_its_own(broker))
    assert asked == [4, -1]


def test_a_single_broker_gets_one_replica(broker):
    topics.ensure_topics(settings := settings_of_its_own(broker))
    assert replicas(settings) == ({1}, 4)


@pytest.mark.parametrize("code", [KafkaError.POLICY_VIOLATION, KafkaError.INVALID_REQUEST])
def test_a_service_that_takes_only_its_default_gets_every_setting(broker, monkeypatch, code):
    create = AdminClient.create_topics

    def create_with_policy(client, new, **options):
        if new[0].replication_factor == -1:
            return create(client, new, **options)
        (refusal := Future()).set_exception(KafkaException(KafkaError(code, "not allowed")))
        return {topic.topic: refusal for topic in new}

    monkeypatch.setattr(AdminClient, "create_topics", create_with_policy)
    topics.ensure_topics(settings := settings_of_its_own(broker))
    assert topics.tombstone_retention_seconds(settings) == topics.WEEK_MS / 1000
    with pytest.raises(tocsin.TocsinError, match="replication factor 1: not allowed"):
        topics.ensure_topics(settings_of_its_own(broker, "topics.replication_factor=1"))


def test_the_refusal_of_a_lower_factor_does_not_hide_the_cause(broker, monkeypatch):
    def create_with_policy(client, new, **options):
        reason = "too many partitions" if new[0].replication_factor in (3, -1) else "the factor must be 3"
        (refusal := Future()).set_exception(KafkaException(KafkaError(KafkaError.POLICY_VIOLATION, reason)))
        return {topic.topic: refusal for topic in new}

    monkeypatch.setattr(AdminClient, "create_topics", create_with_policy)
    reasons = "factor 3: too many partitions; nor with replication factor 2: the factor must be 3; the brokers"
    with pytest.raises(tocsin.TocsinError, match=reasons):
        topics.ensure_topics(settings_of_its_own(broker))
