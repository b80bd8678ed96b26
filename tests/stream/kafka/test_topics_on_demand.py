"""On a broker that creates topics on demand, only writers create them, and with the right configuration."""

import json
import re
from contextlib import suppress

import pytest
from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewPartitions

import tocsin
from tests.e2e.harness import set_topic_config
from tests.support.stream.own_topics import settings_of_its_own
from tests.support.stream.served import served
from tests.support.waiting import wait_for
from tocsin.stream.apps.client.reading import topic_watch
from tocsin.stream.kafka import client_config, clients
from tocsin.stream.kafka.topics import ensure_topics

PATIENCE = 60


def create_on_demand(bootstrap, *topics):
    """Do what a user's client does. The broker creates topics in order, so this also waits for earlier requests."""
    admin = AdminClient({"bootstrap.servers": bootstrap})
    for topic in topics:
        wait_for(lambda topic=topic: admin.list_topics(topic, PATIENCE).topics[topic].partitions, PATIENCE)
    return set(admin.list_topics(timeout=PATIENCE).topics)


def created(bootstrap, prefix):
    return {topic for topic in create_on_demand(bootstrap, f"after-{prefix}") if topic.startswith(prefix)}


def test_commands_that_only_read_create_no_topic(fresh):
    fresh.environment["TOCSIN_JOB__NAME"] = fresh.prefix  # other tests have jobs with the default name
    assert "the topic does not exist" in fresh("status").stdout
    for command, said in (("dead-letters", "not exist"), ("subscriptions list", "no job"), ("alerts firing", "no job")):
        result = fresh(*command.split())
        assert (result.returncode, result.stdout, said in result.stderr) == (0, "", True), result.stderr
    assert fresh("subscriptions", "get", "s").returncode == 1
    assert created(fresh.bootstrap, fresh.prefix) == set()


def test_the_server_creates_no_topic_for_a_get_request(broker):
    settings = settings_of_its_own(broker)
    with served(settings) as api, api.events():
        for path in ("status", "subscriptions", "dead-letters", "notifications/recent"):
            assert api("GET", f"/api/{path}").status == 200
    assert created(broker.bootstrap_servers, settings.job.name) == set()


def test_no_setting_lets_a_client_create_topics_on_demand(broker):
    allowed = [f"kafka.{table}.allow.auto.create.topics=true" for table in ("client", "java")]
    settings = settings_of_its_own(broker, *allowed)
    for client in (
        clients.admin(settings),
        Producer(client_config.transactional_producer(settings, settings.job.name)),
    ):
        with suppress(KafkaException):
            client.list_topics(settings.topics.events, PATIENCE)
    assert created(broker.bootstrap_servers, settings.job.name) == set()
    assert client_config.spark_options(settings)["kafka.allow.auto.create.topics"] == "false"


@pytest.mark.parametrize("in_group", [False, True])
def test_a_reader_waits_for_its_topic_and_misses_nothing(broker, monkeypatch, in_group):
    monkeypatch.setattr(topic_watch, "INTERVAL_SECONDS", 0.05)
    monkeypatch.setattr(topic_watch, "OUTAGE_SECONDS", 0.5)
    settings = settings_of_its_own(broker)
    group = settings.job.name if in_group else None
    client = tocsin.Client(settings=settings)
    with pytest.warns(UserWarning, match="does not exist yet"):
        stream = client.notifications(group=group)
    with client, stream:
        assert stream.poll(1) == []
        assert created(broker.bootstrap_servers, settings.job.name) == set()
        ensure_topics(settings)
        producer = Producer(client_config.producer(settings))
        producer.list_topics(timeout=PATIENCE)
        event = {"topic": "e", "partition": 0, "offset": 0, "key": None, "time": None}
        value = {"subscription": "s", "score": 1.0, "rank": 1, "event": event, "labels": {}}
        producer.produce(settings.topics.notifications, json.dumps(value))
        assert producer.flush(PATIENCE) == 0
        assert [match.subscription for match in stream.poll(PATIENCE)] == ["s"]


def test_the_named_repairs_suffice_for_topics_that_were_created_on_demand(fresh):
    def repair(text):
        found = re.findall(r"--entity-name (\S+) --add-config (\S+)", text)
        for topic, config in found:
            for setting in config.split(","):
                set_topic_config(fresh.bootstrap, topic, *setting.split("="))
        return [topic for topic, _ in found]

    internal = [f"{fresh.subscriptions}.{kind}-tocsin" for kind in ("state", "alerts")]
    create_on_demand(fresh.bootstrap, fresh.events, fresh.subscriptions, *internal)
    state, alerts = internal
    for code, topic in (1, fresh.subscriptions), (1, state), (0, alerts):
        checked = fresh("topics")
        assert (checked.returncode, repair(checked.stderr)) == (code, [topic])
    [last] = fresh("topics").stderr.splitlines()
    assert last.endswith(f"--alter --topic {fresh.events} --partitions 2")

    admin = AdminClient({"bootstrap.servers": fresh.bootstrap})
    admin.create_partitions([NewPartitions(fresh.subscriptions, 2)])[fresh.subscriptions].result(PATIENCE)
    wait_for(lambda: repair(fresh("topics").stderr) == [fresh.subscriptions], PATIENCE, "timestamps now matter")
    assert fresh("topics").stderr.splitlines() == [last]
