"""A fenced producer says so, whichever call learns of it and whatever callbacks follow. A full queue waits."""

import time
import weakref
from contextlib import suppress

import pytest
from confluent_kafka import KafkaError, KafkaException

from tests.support.stream.own_topics import settings_of_its_own
from tocsin.stream.kafka import client_config
from tocsin.stream.kafka.producer import Producer, enqueue
from tocsin.stream.kafka.topics import ensure_topics

PATIENCE = 60


def handle_an_exception(error, record):
    with suppress(KeyError):
        raise KeyError


@pytest.mark.parametrize("method", ["poll", "flush", "commit_transaction"])
def test_a_fenced_producer_raises_its_fatal_error(broker, method):
    settings = settings_of_its_own(broker, "topics.partitions=1")
    ensure_topics(settings)
    configuration = client_config.transactional_producer(settings, settings.job.name)
    fenced = Producer(configuration)
    fenced.init_transactions(PATIENCE)
    fenced.begin_transaction()
    fenced.produce(settings.topics.events, b"first")
    assert fenced.flush() == 0
    Producer(configuration).init_transactions(PATIENCE)
    fenced.produce(settings.topics.events, b"second", on_delivery=handle_an_exception)

    def call_until_it_fails():
        end = time.monotonic() + PATIENCE
        while time.monotonic() < end:
            getattr(fenced, method)(PATIENCE)

    with pytest.raises(KafkaException) as raised:
        call_until_it_fails()
    assert (raised.value.args[0].code(), raised.value.args[0].fatal()) == (KafkaError._FENCED, True)


@pytest.mark.parametrize("seconds", [0, 0.4])
def test_a_flush_waits_for_its_timeout_and_returns_what_is_left(seconds):
    producer = Producer({"log_level": 0})  # has no brokers
    producer.produce("events", b"{}")
    began = time.monotonic()
    assert producer.flush(seconds) == 1
    assert time.monotonic() - began >= seconds
    producer.purge()


def test_a_full_queue_delays_records_until_the_wait_gives_up():
    producer = Producer({"test.mock.num.brokers": 1, "queue.buffering.max.messages": 1, "log_level": 0})
    delivered = []
    for value in (b"a", b"b", b"c"):
        enqueue(producer, producer.poll, "topic", value, on_delivery=lambda _, record: delivered.append(record.value()))

    def give_up(seconds):
        raise TimeoutError

    with pytest.raises(TimeoutError):  # a record keeps its place in the queue until its report is served
        enqueue(producer, give_up, "topic", b"d")
    assert (producer.flush(PATIENCE), delivered) == (0, [b"a", b"b", b"c"])


@pytest.mark.parametrize("method", ["begin_transaction", "abort_transaction"])
def test_a_call_that_fails_in_an_exception_handler_does_not_leak_the_producer(method):
    def fail_twice():
        producer = Producer({"log_level": 0})
        try:
            raise KeyError
        except KeyError:
            try:
                getattr(producer, method)()
            except KafkaException as error:
                return weakref.ref(producer), error.args[0].code()

    reference, code = fail_twice()
    assert (reference(), code) == (None, KafkaError._NOT_CONFIGURED)
