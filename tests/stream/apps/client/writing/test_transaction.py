"""A transaction that fails says why, and leaves nothing open."""

import random

import pytest
from confluent_kafka import KafkaError, KafkaException

import tocsin
from tocsin.stream.apps.client.writing.transaction import Fenced, Transactions, Write
from tocsin.stream.kafka.producer import Producer


def test_a_record_that_the_brokers_reject_is_named_although_others_are_purged_first(job):
    job.configure(**{"kafka.client.message.max.bytes": 2**23})
    writes = [Write(b"large", random.Random(1).randbytes(2**21), [], 0), *[Write(b"small", b"", [], 0)] * 20_000]
    with tocsin.Client(settings=job.settings) as client:
        transactions = Transactions(client.connection, "import")
        with pytest.raises(tocsin.TocsinError, match="too large for a Kafka record"), transactions.transaction():
            transactions.send(writes)


def test_ctrl_c_inside_the_producer_interrupts_the_transaction(client):
    class Interrupted(str):
        def __str__(self):
            raise KeyboardInterrupt  # as the check for signals in str() does

    transactions = Transactions(client.connection, "import")
    with pytest.raises(KeyboardInterrupt), transactions.transaction():
        transactions.send([Write(b"a", b"", [(Interrupted("tocsin.atomic"), b"")])])


def test_a_commit_that_meets_the_handover_of_its_id_counts_as_fenced(client, monkeypatch):
    def commit(*_):
        Transactions(client.connection, "import")
        raise KafkaException(KafkaError(KafkaError.UNKNOWN, txn_requires_abort=True))

    monkeypatch.setattr(Producer, "commit_transaction", commit)
    transactions = Transactions(client.connection, "import")
    with pytest.raises(Fenced, match="changed nothing"), transactions.transaction():
        transactions.send([Write(b"a", b"", [])])
