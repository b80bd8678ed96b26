"""Publishes records so that no micro-batch can end among them, unless its size is limited."""

from confluent_kafka import Producer

from tests.e2e.harness import PATIENCE, quiet


def publish_record_batch(bootstrap, topic, values, timestamps=None):
    """Write a few values to partition 0 in one record batch, and return their offsets."""
    reports = []
    producer = Producer(quiet(bootstrap) | {"linger.ms": 60_000, "on_delivery": lambda *report: reports.append(report)})
    # Records that wait for the topic's metadata reach the partition's queue one by one, and a flush ends the lingering.
    producer.list_topics(topic, PATIENCE)
    for value, millis in zip(values, timestamps or [0] * len(values), strict=True):
        producer.produce(topic, value, partition=0, timestamp=millis)
    assert producer.flush(PATIENCE) == 0
    assert [error for error, _ in reports] == [None] * len(values)
    return [record.offset() for _, record in reports]
