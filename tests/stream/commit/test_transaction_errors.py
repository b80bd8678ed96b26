"""A failed transaction is reported with its cause."""

import pytest
from confluent_kafka import KafkaError

from tocsin.stream.commit.transaction_errors import transaction_error
from tocsin.stream.config.settings import load_settings


@pytest.mark.parametrize(
    ("seconds", "words"), [(61, "longer than job.transaction_timeout_ms"), (1, "INVALID_TXN_STATE")]
)
def test_an_invalid_state_is_a_timeout_only_if_the_transaction_took_that_long(seconds, words):
    settings = load_settings(None, ["job.transaction_timeout_ms=60000"], {})
    assert words in str(transaction_error(settings, "job", KafkaError(KafkaError.INVALID_TXN_STATE), seconds))
