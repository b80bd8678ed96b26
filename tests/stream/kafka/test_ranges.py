"""A read delivers its whole range or raises, whatever the brokers answer."""

import pytest
from confluent_kafka import KafkaError, KafkaException, Producer

from tests.support.stream.mock_cluster import Request, mock_cluster
from tocsin.schemas.state_errors import RetriableError
from tocsin.stream.base.common import deadline
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.kafka import client_config
from tocsin.stream.kafka.ranges import read_range


@pytest.fixture(scope="module")
def cluster():
    with mock_cluster() as cluster:
        cluster.create_topic("t")
        producer = Producer({"bootstrap.servers": cluster.bootstrap_servers})
        producer.list_topics("t", 30)
        for _ in range(5):
            producer.produce("t", b"value", partition=0)
        assert producer.flush(30) == 0
        yield cluster


def offsets(cluster, begin, end):
    settings = load_settings(None, [f"kafka.bootstrap_servers={cluster.bootstrap_servers}"], {})
    configuration = client_config.reader(settings) | {"fetch.error.backoff.ms": 1}
    return [record.offset() for batch in read_range(configuration, "t", 0, begin, end) for record in batch]


@pytest.mark.parametrize(
    "code",
    ["_TRANSPORT", "NOT_LEADER_FOR_PARTITION", "REQUEST_TIMED_OUT", "UNKNOWN_TOPIC_ID", "UNKNOWN", "INVALID_MSG"],
)
def test_a_transient_error_loses_nothing(cluster, code):
    cluster.fail(1, Request.FETCH, getattr(KafkaError, code))
    assert offsets(cluster, 1, 4) == [1, 2, 3]


def test_a_lasting_error_is_raised(cluster):
    cluster.fail(1, Request.FETCH, KafkaError.TOPIC_AUTHORIZATION_FAILED)
    with pytest.raises(KafkaException, match="TOPIC_AUTHORIZATION_FAILED"):
        offsets(cluster, 1, 4)


def test_neither_an_early_end_of_the_partition_nor_a_deadline_ends_a_read_silently(cluster):
    with deadline.within(0.5), pytest.raises(RetriableError, match=r"timed out reading offsets \d to 8 of partition 0"):
        offsets(cluster, 1, 9)
