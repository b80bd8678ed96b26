"""Destinations with few replicas, on real brokers. `tests/faults/destination_faults.py` adds a running job."""

import time
from concurrent.futures import Future
from unittest import mock

import pytest
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import NewTopic

from tests.faults.cluster import started_cluster
from tests.support.stream.brokers import OLDEST, Broker
from tests.support.stream.router import Router
from tests.support.stream.routing import Record
from tests.support.waiting import wait_for
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.kafka import client_config, spare_replicas, topic_descriptions
from tocsin.stream.kafka.destinations import explain_blockage
from tocsin.stream.kafka.spare_replicas import SpareReplicaCheck
from tocsin.stream.kafka.topic_descriptions import Destination, TopicDescriptions
from tocsin.stream.monitoring.status import status_of

SENT = [Record(b"k", b"v", (), time.time_ns() // 1_000_000)]
TWO_IN_SYNC = {"min.insync.replicas": "2"}


@pytest.mark.parametrize(
    ("code", "silent"),
    [
        (KafkaError.CLUSTER_AUTHORIZATION_FAILED, set()),
        (KafkaError.UNKNOWN, set()),
        (KafkaError._TIMED_OUT, {2}),
        (KafkaError._TRANSPORT, {2}),
    ],
)
def test_a_follower_that_refuses_to_tell_its_configuration_is_alive(code, silent):
    (answer := Future()).set_exception(KafkaException(KafkaError(code)))
    with mock.patch.object(topic_descriptions, "AdminClient") as admin:
        admin.return_value.describe_configs.return_value = {"broker": answer}
        descriptions = TopicDescriptions({})
    descriptions.known["pair"] = Destination(needed_replicas=frozenset([2]))
    assert descriptions.find_silent(["pair"], 1) == silent


@pytest.fixture
def listing():
    with mock.patch.object(spare_replicas, "TopicDescriptions") as descriptions:
        yield descriptions.return_value.list_without_spare


def check_of(log):
    return SpareReplicaCheck(load_settings(None, ["topics.outputs=tenant.*"], {}), log)


def test_the_log_names_each_of_many_topics_without_a_spare(listing):
    listing.return_value, logged = [f"tenant.{number:02}" for number in range(45)], []
    (sentence,) = check_of(logged.append).poll()
    assert "and 25 more" in sentence
    assert all("".join(logged).count(topic) == 1 for topic in listing.return_value)


def test_a_refused_look_for_spares_is_not_repeated_at_every_poll(listing):
    listing.side_effect = KafkaException(KafkaError(KafkaError.CLUSTER_AUTHORIZATION_FAILED))
    check = check_of(pytest.fail)
    assert (check.poll(), check.poll(), listing.call_count) == ([], [], 1)


def test_a_single_new_broker_serves_a_topic_that_asks_for_two_replicas_and_needs_no_spare(broker):
    router = Router(broker.bootstrap_servers, "topics.require_spare_replica=true")
    router.create(short=TWO_IN_SYNC)
    with router.start():
        assert router.forward(["short"], SENT) == {}
    assert router.read("short") == SENT
    assert SpareReplicaCheck(router.settings, pytest.fail).poll() == []


@pytest.mark.exhaustive
@pytest.mark.parametrize("mode", ["driver", "tasks"])
def test_a_topic_with_fewer_replicas_than_an_old_broker_needs_stops_no_other(monkeypatch, mode):
    with Broker(release=OLDEST) as broker:
        router = Router(broker.bootstrap_servers, f"job.commit={mode}", "topics.leader_wait_seconds=1")
        router.create(short=TWO_IN_SYNC, sound={})
        with router.start():
            assert router.forward(["short", "sound"], SENT) == {"destination.unavailable": 1}
            told = [*router.output.describe_delays(), *explain_blockage(router.settings)]
        assert router.read("sound") == SENT
    assert sum(f"{router.prefix}short has a partition with fewer replicas than min.insync" in one for one in told) == 2


@pytest.mark.exhaustive
def test_on_a_cluster_topics_without_a_spare_are_named_once_and_a_dead_follower_stops_no_other(tmp_path, monkeypatch):
    monkeypatch.setattr(spare_replicas, "LIMITS_SECONDS", 0)
    with started_cluster(tmp_path) as cluster:
        given = "topics.replication_factor=3", "topics.leader_wait_seconds=1"
        router, logged = Router(cluster.bootstrap_servers, *given), []
        placed = {"one": [1], "pair": [1, 2], "three": [1, 2, 3]}
        new = [NewTopic(router.prefix + name, 1, replica_assignment=[own]) for name, own in placed.items()]
        for answer in router.admin.create_topics(new).values():
            answer.result(60)
        names, check = [one.topic for one in new], SpareReplicaCheck(router.settings, logged.append)
        sentence = f"the topics {names[0]}, {names[1]} have no more replicas than min.insync.replicas"
        wait_for(lambda: any(sentence in one for one in check.poll()), 60)
        assert sentence in status_of(router.settings).output_warnings[0]

        descriptions = TopicDescriptions(client_config.common(router.settings))
        descriptions.refresh(names)
        assert descriptions.find_silent(names, 30) == set()
        with router.start():
            assert router.forward(["pair", "three"], SENT) == {}
            # A commit returns before its markers are replicated. Until then, a dead follower blocks the transaction.
            wait_for(lambda: router.read("pair") == router.read("three") == SENT, 60)
            cluster.brokers[2].kill()
            assert router.forward(["pair", "three"], SENT) == {"destination.unavailable": 1}
        assert descriptions.find_silent(names, 5) == {2}
        assert router.read("three") == SENT * 2

        wait_for(lambda: descriptions.refresh(names) or descriptions.known[names[1]].absent == {2}, 120)
        assert [descriptions.known[name].lacks_spare for name in names] == [True, True, False]
        assert sentence in check.poll()[0]
    assert [sum(name in line for line in logged) for name in names] == [1, 1, 0]
