"""A record that is reported as stored is in its partition, even if that has only just been created."""

import time
import uuid
from contextlib import closing

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic

from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.kafka import client_config
from tocsin.stream.kafka.clients import BrokerMetadata

PARTITIONS = 80
"""So many that the last are announced before they are ready."""

ROUNDS = 12


def test_every_producer_has_one_request_in_flight_unless_the_user_chooses():
    default, chosen = (load_settings(None, given, {}) for given in ([], ["kafka.client.max.in.flight=3"]))
    assert client_config.producer(default)["max.in.flight"] == 1
    assert client_config.transactional_producer(default, "id")["max.in.flight"] == 1
    assert int(client_config.transactional_producer(chosen, "id")["max.in.flight"]) == 3


def write_while_growing(producer, admin, topic):
    """Add partitions, and write to them at once."""
    producer.produce(topic, b"", partition=0)  # it has its id before the partitions appear
    assert producer.flush(30) == 0
    growth = admin.create_partitions([NewPartitions(topic, PARTITIONS)])[topic]
    while len(producer.list_topics(topic, 30).topics[topic].partitions) < PARTITIONS:
        assert not growth.done() or growth.exception() is None
    for _ in range(ROUNDS):
        for partition in range(PARTITIONS):
            producer.produce(topic, b"", partition=partition)
        time.sleep(0.006)  # longer than linger.ms, so each round has requests of its own
    assert producer.flush(30) == 0


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_transactional", [False, True], ids=["plain", "transactional"])
def test_a_new_partition_stores_every_acknowledged_record(broker, is_transactional):
    settings = load_settings(None, [f"kafka.bootstrap_servers={broker.bootstrap_servers}"], {})
    admin = AdminClient(client_config.common(settings))
    for _ in range(100):  # the race is lost only now and then
        topic = f"growing-{uuid.uuid4().hex}"
        admin.create_topics([NewTopic(topic, 1, 1)])[topic].result(30)
        own = (
            client_config.transactional_producer(settings, topic)
            if is_transactional
            else client_config.producer(settings)
        )
        with closing(Producer(own | {"linger.ms": 5})) as producer, BrokerMetadata(settings) as ends:
            if is_transactional:
                producer.init_transactions(30)
                producer.begin_transaction()
            write_while_growing(producer, admin, topic)
            assert sum(ends.of_all_records(topic).values()) == ROUNDS * PARTITIONS + 1
            if is_transactional:
                producer.commit_transaction(30)
        admin.delete_topics([topic])[topic].result(30)
