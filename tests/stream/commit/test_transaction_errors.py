"""A failed transaction is reported with its cause."""

import socket

import pytest
from confluent_kafka import KafkaError

from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.commit.transaction_errors import transaction_error


@pytest.mark.parametrize(
    ("seconds", "words"), [(61, "longer than job.transaction_timeout_ms"), (1, "INVALID_TXN_STATE")]
)
def test_an_invalid_state_is_a_timeout_only_if_the_transaction_took_that_long(seconds, words):
    settings = load_settings(None, ["job.transaction_timeout_ms=60000"], {})
    assert words in str(transaction_error(settings, "job", KafkaError(KafkaError.INVALID_TXN_STATE), seconds))


@pytest.mark.parametrize(("standby", "advises_a_name"), [("false", True), ("true", False)])
def test_instances_with_standbys_are_not_told_to_change_the_name_that_they_share(standby, advises_a_name):
    settings = load_settings(None, [f"job.standby={standby}"], {})
    message = str(transaction_error(settings, "job", KafkaError(KafkaError._FENCED), 1))
    assert "has taken over and fenced this one" in message
    assert ("job.name" in message) == advises_a_name


def test_unreachable_brokers_do_not_hide_the_error():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        settings = load_settings(None, [f"kafka.bootstrap_servers=127.0.0.1:{closed.getsockname()[1]}"], {})
        error = transaction_error(settings, "job", KafkaError(KafkaError._INCONSISTENT, "2 records failed"), 1)
    assert str(error) == "the Kafka transaction of job failed: 2 records failed (_INCONSISTENT)"
