"""The stored outcomes of destinations without a leader."""

import json
import uuid
from contextlib import closing
from pathlib import Path

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import NewTopic

from tests.support.waiting import wait_for
from tocsin.stream.kafka.markers.deferrals import Deferrals
from tocsin.stream.kafka.markers.probe import Probe

pytestmark = pytest.mark.slow

GOLDEN = Path(__file__).parents[3] / "data" / "deferred-outcomes-1.json"


def test_golden_pages_open(broker):
    topic = f"state-{uuid.uuid4().hex[:8]}"
    with closing(Probe({"bootstrap.servers": broker.bootstrap_servers})) as probe:
        probe.admin.create_topics([NewTopic(topic, 1)])[topic].result(30)
        wait_for(lambda: topic in probe.admin.list_topics(timeout=30).topics, 30)
        for group, metadata in json.loads(GOLDEN.read_text()).items():
            with closing(probe.new_consumer(group)) as consumer:
                consumer.commit(offsets=[TopicPartition(topic, 0, 0, metadata)], asynchronous=False)
        deferrals = Deferrals(probe, "golden-tasks", topic)
        deferrals.load()
    outcomes = {"golden-events:events:0": True, "golden-events:events:1": False}
    assert deferrals.outcomes == {"tenant.a": outcomes, "tenant.b": outcomes}
