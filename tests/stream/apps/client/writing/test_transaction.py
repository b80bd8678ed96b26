"""A transaction that fails says why, and leaves nothing open."""

import random
import signal
import subprocess
import sys

import msgspec
import pytest
from confluent_kafka import KafkaError, KafkaException

import tocsin
from tests.support.waiting import wait_for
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


TERMINATED = """
import signal, sys, msgspec, tocsin
from tocsin.stream.apps.client.writing.transaction import Transactions, Write
from tocsin.stream.base.config.settings import Settings

client = tocsin.Client(settings=msgspec.json.decode(sys.argv[1], type=Settings))
transactions = Transactions(client.connection, "import")
with transactions.transaction():
    transactions.send([Write(b"a", b"", [])])
    signal.raise_signal(signal.SIGTERM)
"""


def test_sigterm_aborts_the_transaction_and_then_ends_the_process(job, client):
    job.configure(**{"job.transaction_timeout_ms": 900_000})
    done = subprocess.run([sys.executable, "-c", TERMINATED, msgspec.json.encode(job.settings)], timeout=120)
    assert done.returncode == -signal.SIGTERM
    topic = job.settings.topics.subscriptions
    wait_for(lambda: sum(client.connection.stable_end(topic).values()) == 2, 30)  # the record and its marker
