"""A start behind an open transaction on the job's offsets names that cause."""

from contextlib import closing

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.support.stream.own_topics import settings_of_its_own
from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.config.query_names import EVENTS, group_of
from tocsin.stream.commit.producer import TransactionalProducer
from tocsin.stream.kafka import client_config, clients
from tocsin.stream.kafka.topics import ensure_topics

pytestmark = pytest.mark.slow


def test_the_start_names_an_open_transaction_and_succeeds_after_its_end(broker, monkeypatch):
    settings = settings_of_its_own(broker, "topics.partitions=1")
    ensure_topics(settings)
    group, topic = group_of(settings, EVENTS), settings.topics.events
    other = Producer({"bootstrap.servers": broker.bootstrap_servers, "transactional.id": f"{group}-other"})
    other.init_transactions(60)
    other.begin_transaction()
    with closing(Consumer(client_config.group_reader(settings, group))) as reader:
        other.send_offsets_to_transaction([TopicPartition(topic, 0, 7)], reader.consumer_group_metadata(), 60)

    with monkeypatch.context() as patch:
        patch.setattr(clients, "RETRY_SECONDS", 0)
        with pytest.raises(TocsinError, match=f"withholds the offsets of the group {group}.*find-hanging"):
            TransactionalProducer(settings, EVENTS, topic, 1)

    other.commit_transaction(60)
    with closing(TransactionalProducer(settings, EVENTS, topic, 1)) as producer:
        assert producer.committed == {0: 7}
