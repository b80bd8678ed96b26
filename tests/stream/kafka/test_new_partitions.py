"""A record that is reported as stored is in its partition, even if that has only just been created."""

import time
import uuid
from collections import Counter
from contextlib import closing

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic

from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.kafka import client_config

PARTITIONS = 80
"""So many that the last are announced before they are ready."""


def test_a_producer_has_one_request_in_flight_unless_the_user_chooses():
    assert client_config.producer(load_settings(None, [], {}))["max.in.flight"] == 1
    assert int(client_config.producer(load_settings(None, ["kafka.client.max.in.flight=3"], {}))["max.in.flight"]) == 3


def write_while_growing(settings, admin, topic):
    """Add partitions, write to them at once, and return the reported errors and whether each record has an offset."""
    reports = Counter()

    def count(error, record):
        reports[error, record.offset() is not None] += 1

    with closing(Producer(client_config.producer(settings))) as producer:
        producer.produce(topic, b"")  # it has its id before the partitions appear
        assert producer.flush(30) == 0
        growth = admin.create_partitions([NewPartitions(topic, PARTITIONS)])[topic]
        while len(producer.list_topics(topic, 30).topics[topic].partitions) < PARTITIONS:
            assert not growth.done() or growth.exception() is None
        for _ in range(12):
            for partition in range(PARTITIONS):
                producer.produce(topic, b"", partition=partition, on_delivery=count)
            time.sleep(0.006)  # longer than linger.ms, so each round has requests of its own
        assert producer.flush(30) == 0
    return reports


@pytest.mark.exhaustive
def test_no_record_is_acknowledged_without_an_offset(broker):
    settings = load_settings(None, [f"kafka.bootstrap_servers={broker.bootstrap_servers}"], {})
    admin = AdminClient(client_config.common(settings))
    for _ in range(100):  # the race is lost only now and then
        topic = f"growing-{uuid.uuid4().hex}"
        admin.create_topics([NewTopic(topic, 1, 1)])[topic].result(30)
        assert write_while_growing(settings, admin, topic) == {(None, True): 12 * PARTITIONS}
        admin.delete_topics([topic])[topic].result(30)
