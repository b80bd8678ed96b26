"""A reader that replaces its consumer neither loses nor repeats a record."""

import uuid
from contextlib import closing

from confluent_kafka import Producer

from tests.support.stream.own_topics import settings_of_its_own
from tocsin.stream.kafka import clients
from tocsin.stream.kafka.ranges import PartitionReader


def test_a_new_consumer_resumes_after_markers_and_aborted_records(broker):
    topic = uuid.uuid4().hex
    producer = Producer({"bootstrap.servers": broker.bootstrap_servers, "transactional.id": topic})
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
    configuration = clients.reader(settings_of_its_own(broker)) | {"auto.offset.reset": "error"}
    with closing(PartitionReader(configuration, {(topic, 0): 0})) as reader:
        assert read_to(4) == [b"first"]
        write(b"second", producer.commit_transaction)
        reader.replace_consumer_if(lambda _: True)
        assert read_to(6) == [b"second"]
