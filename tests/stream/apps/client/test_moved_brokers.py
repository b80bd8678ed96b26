"""Open clients find brokers that have moved behind the same bootstrap address."""

import json
from contextlib import closing, suppress

import pytest
from confluent_kafka import Producer
from msgspec.structs import replace

import tocsin
from tests.conftest import BrokerAddress
from tests.faults.proxy import HOST, Proxy
from tests.support.stream.brokers import Broker
from tests.support.stream.own_topics import settings_of_its_own
from tests.support.stream.served import served
from tests.support.waiting import wait_for
from tocsin.stream.alerts.log_reader import LogReader
from tocsin.stream.apps.client.connection import Connection
from tocsin.stream.apps.client.reading.group_reader import GroupReader
from tocsin.stream.apps.client.reading.reader import TopicReader
from tocsin.stream.base.config.query_names import alert_topic_of

PATIENCE = 90


def point_to(bootstrap, broker):
    bootstrap.target = int(broker.bootstrap_servers.rpartition(":")[2])


def settings_that_bootstrap_once(bootstrap):
    """With the default strategy, a rare race has the same effect."""
    settings = settings_of_its_own(BrokerAddress(f"{HOST}:{bootstrap.port}"))
    return replace(settings, kafka=replace(settings.kafka, client={"metadata.recovery.strategy": "none"}))


@pytest.mark.exhaustive  # starts a broker twice
def test_the_client_a_reader_and_the_server_follow_a_broker_to_its_new_port(tmp_path):
    def publishes():
        with suppress(tocsin.TocsinError):
            return client.publish({"a": "after"})

    with Proxy() as bootstrap, Broker(tmp_path) as old:
        point_to(bootstrap, old)
        settings = settings_of_its_own(BrokerAddress(f"{HOST}:{bootstrap.port}"))
        with tocsin.Client(settings=settings) as client, served(settings) as api:
            client.publish({"a": "before"})
            assert (client.subscriptions(), api("POST", "/api/events", {"a": 1}).status) == ([], 200)
            with TopicReader(settings, settings.topics.events, False, client.connection) as reader:
                old.stop()
                with Broker(tmp_path) as new:
                    assert new.bootstrap_servers != old.bootstrap_servers
                    point_to(bootstrap, new)
                    wait_for(publishes, PATIENCE, "the client did not reconnect")
                    wait_for(lambda: reader.read(0.1), PATIENCE, "the reader did not reconnect")
                    assert (client.subscriptions(), client.dead_letters()) == ([], [])
                    assert api("POST", "/api/events", {"a": 2}).status == 200
                    assert api("GET", "/api/subscriptions").status == 200


@pytest.mark.exhaustive  # starts a broker twice
@pytest.mark.parametrize("group", [None, "readers"])
def test_a_reader_resumes_although_librdkafka_does_not_bootstrap_again(tmp_path, group):
    def publish(broker, number):
        point_to(bootstrap, broker)
        with tocsin.Client(settings=settings) as client:
            client.publish({"n": number}, key="one partition")

    def has_read(number):
        numbers.extend(json.loads(record.value())["n"] for record in reader.read(0.1))
        return number in numbers

    numbers = []
    with Proxy() as bootstrap, Broker(tmp_path) as old:
        settings = settings_that_bootstrap_once(bootstrap)
        topic = settings.topics.events
        publish(old, 1)
        with closing(Connection(settings)) as connection:
            reader = GroupReader(connection, group, [topic]) if group else TopicReader(settings, topic, True)
        with reader:
            wait_for(lambda: has_read(1), PATIENCE)
            old.stop()
            with Broker(tmp_path) as new:
                publish(new, 2)
                wait_for(lambda: has_read(2), 2 * PATIENCE, "the reader did not reconnect")
                reader.close()
    assert numbers == ([1, 1, 2] if group else [1, 2]), "only a group repeats what it has not committed"


@pytest.mark.exhaustive  # starts a broker twice
def test_the_alert_log_is_followed_although_librdkafka_does_not_bootstrap_again(tmp_path):
    def append(broker, key):
        point_to(bootstrap, broker)
        producer = Producer({"bootstrap.servers": broker.bootstrap_servers})
        producer.produce(alert_topic_of(settings), b"\3", key, partition=0)  # the first and last part of a message
        assert producer.flush(PATIENCE) == 0

    def has_read(key):
        keys.extend(message.key for message in reader.poll(0.1))
        return key in keys

    keys = []
    with Proxy() as bootstrap, Broker(tmp_path) as old:
        settings = settings_that_bootstrap_once(bootstrap)
        append(old, b"1")
        with closing(LogReader(settings, 0)) as reader:
            wait_for(lambda: has_read(b"1"), PATIENCE)
            old.stop()
            with Broker(tmp_path) as new:
                append(new, b"2")
                wait_for(lambda: has_read(b"2"), PATIENCE, "the reader did not reconnect")
    assert keys == [b"1", b"2"]
