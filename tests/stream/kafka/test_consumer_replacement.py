"""A reader that replaces its consumer neither loses nor repeats a record."""

import uuid
from contextlib import closing

import pytest
from confluent_kafka import Consumer, KafkaException, Producer

from tests.e2e.harness import quiet
from tests.support.stream.brokers import Broker
from tests.support.stream.mock_cluster import mock_cluster
from tests.support.stream.own_topics import settings_of_its_own
from tocsin.stream.kafka import client_config, ranges
from tocsin.stream.kafka.ranges import PartitionReader


def creating_topics(broker):
    return quiet(broker.bootstrap_servers) | {"allow.auto.create.topics": True}


def test_a_new_consumer_resumes_after_markers_and_aborted_records(broker):
    topic = uuid.uuid4().hex
    producer = Producer(creating_topics(broker) | {"transactional.id": topic})
    producer.init_transactions()

    def write(value, finish):
        producer.begin_transaction()
        producer.produce(topic, value, partition=0)
        producer.flush()
        finish()

    def read_to(end):
        return [record.value() for batch in reader.read_to({(topic, 0): end}, 60, 10) for record in batch]

    write(b"first", producer.commit_transaction)
    write(b"aborted", producer.abort_transaction)
    configuration = client_config.reader(settings_of_its_own(broker)) | {"auto.offset.reset": "error"}
    with closing(PartitionReader(configuration, {(topic, 0): 0})) as reader:
        assert read_to(4) == [b"first"]
        write(b"second", producer.commit_transaction)
        reader.replace_consumer_if(lambda _: True)
        assert read_to(6) == [b"second"]


def test_a_new_consumer_has_the_present_credentials(monkeypatch):
    opened = []
    monkeypatch.setattr(ranges, "Consumer", lambda given: opened.append(given["client.id"]) or Consumer(given))
    with mock_cluster() as cluster:
        configuration = quiet(cluster.bootstrap_servers) | {"group.id": "g", "client.id": "old"}
        with closing(PartitionReader(configuration, {})) as reader:
            reader.replace_consumer_if(lambda _: True, lambda: {"client.id": "renewed"})
    assert opened == ["old", "renewed"]


@pytest.mark.exhaustive  # starts a broker twice
def test_a_new_consumer_detects_a_log_that_was_truncated_and_has_grown_again(tmp_path):
    def write(*values):
        producer = Producer(creating_topics(broker))
        for value in values:
            producer.produce("t", value, partition=0)
        assert producer.flush(60) == 0

    log = tmp_path / "kafka" / "t-0" / f"{0:020}.log"
    with Broker(tmp_path) as broker:
        write(b"kept")
        kept = log.read_bytes()
        write(b"lost")
        configuration = client_config.reader(settings_of_its_own(broker)) | {"auto.offset.reset": "error"}
        with closing(PartitionReader(configuration, {("t", 0): 0})) as reader:
            assert sum(map(len, reader.read_to({("t", 0): 2}, 60, 10))) == 2
            broker.stop()
            log.write_bytes(kept)
            for file in [*log.parent.glob("*index"), *log.parent.glob("*.snapshot")]:
                file.unlink()
            broker.start()
            write(b"would be skipped", b"next")
            reader.replace_consumer_if(lambda _: True)
            with pytest.raises(KafkaException, match="truncation"):
                list(reader.read_to({("t", 0): 3}, 60, 10))
