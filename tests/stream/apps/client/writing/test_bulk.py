"""``subscribe_many`` on the real broker. The client's contract has the rest."""

import random

import pytest
from msgspec.structs import replace

import tocsin


def test_a_record_that_is_too_large_for_kafka_is_reported_even_if_the_wait_times_out(job):
    large = b'{"filter": "a = 1"%b}' % random.Random(1).randbytes(5_000_000).translate(b" \t\r\n" * 64)
    given, errors = {"before": "a = 1", "large": large, "after": "a = 2"}, {}
    generous = replace(job.settings, limits=tocsin.Limits(record_bytes=2**23))
    with tocsin.Client(settings=generous) as client:
        assert client.subscribe_many(given, on_error=errors.__setitem__) == 2
        with pytest.raises(tocsin.ValidationError, match=r"except 1 .* 'large'.*too large for a Kafka record"):
            client.subscribe_many(given, wait=True, timeout=0.1)
    assert {id_: error.code for id_, error in errors.items()} == {"large": "subscription.record_too_large"}
    job.start()
    job.catch_up()
    assert job.filters() == {"before": "a = 1", "after": "a = 2"}


def test_only_the_calls_own_rejections_are_reported(job, client, while_indexing):
    job.start(**{"limits.leaves": 1})
    job.write("short", "a =")
    given, errors = {"short": "a = 1", "long": "a = 1 and b = 2"}, {}
    assert while_indexing(client.subscribe_many, given, on_error=errors.__setitem__, wait=True) == 1
    assert list(errors) == ["long"]
    assert job.filters() == {"short": "a = 1"}


def test_a_stopped_job_times_out_unless_nothing_was_sent(client):
    assert client.subscribe_many([], wait=True, timeout=0.1) == 0
    with pytest.raises(tocsin.WaitTimeout):
        client.subscribe_many({"s": "a = 1"}, wait=True, timeout=0.1)
