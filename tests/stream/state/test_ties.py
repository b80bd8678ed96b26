"""The job reports different writes of one id that have equal timestamps in different partitions."""

import dataclasses

import pytest
from msgspec.structs import replace

from tests.support.stream.following import Following
from tocsin.stream.monitoring.instruments import Instruments
from tocsin.stream.monitoring.metrics import Metrics
from tocsin.stream.queries import subscription_query
from tocsin.stream.records.entries import Entry, merge, write_entry
from tocsin.stream.state.ties import WARNING_SECONDS, TieLog, is_tie


def write(partition, offset, timestamp, record=b"a"):
    return replace(write_entry(partition, offset, timestamp), record=record)


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        pytest.param(write(0, 0, 5), write(1, 0, 5, b"b"), True, id="an update wins"),
        pytest.param(write(1, 0, 5), write(0, 0, 5, None), True, id="a removal loses"),
        pytest.param(replace(write(1, 0, 5, None), omitted=True), write(0, 0, 5, None), True, id="a large record"),
        pytest.param(write(0, 0, 5), write(0, 1, 5, b"b"), False, id="one partition"),
        pytest.param(write(0, 0, 5), write(1, 0, 6, b"b"), False, id="other timestamps"),
        pytest.param(write(0, 0, 5), write(1, 0, 5), False, id="equal subscriptions"),
        pytest.param(write(0, 0, 5, None), write(1, 0, 5, None), False, id="two removals"),
        pytest.param(write(0, 0, -1), Entry({1: 0}), False, id="a rejected record"),
        pytest.param(merge(write(0, 0, 5), write(1, 0, 5, b"b")), write(0, 0, 5), False, id="read again"),
    ],
)
def test_only_an_unknown_order_that_matters_is_a_tie(old, new, expected):
    assert is_tie(old, new) is expected


def test_every_tie_is_counted_but_warnings_are_short_and_rare():
    lines, now = [], [0.0]
    ties = TieLog(lines.append, lambda: now[0])
    ties.add([])
    ties.add([b"a\nb", b"a\nb", *(b"%d" % number for number in range(9))])
    ties.add([b"soon"])
    now[0] += WARNING_SECONDS
    ties.add([b"later"])
    first, second = lines
    assert r"10 subscriptions ('a\nb', '0', '1', '2', '3', …);" in first
    assert "1 subscription ('later');" in second
    assert (ties.take_count(), ties.take_count()) == (13, 0)


def test_the_subscription_query_warns_and_counts_within_and_across_micro_batches(broker, tmp_path, monkeypatch):
    monkeypatch.setattr(subscription_query, "QUIET_SECONDS", 0)
    job, instruments = Following(broker.bootstrap_servers, tmp_path, partitions=2), Instruments("test")
    moment = job.clock
    job.write("updated", "v = 1", 1, moment)
    job.write("updated", "v = 2", 0, moment)
    job.write("removed", "v = 3", 1, moment)
    job.start()
    try:
        job.handler = dataclasses.replace(job.handler, metrics=Metrics(instruments))
        job.batch(job.frame({}))
        job.write("removed", None, 0, moment)
        job.batch()
        assert job.filters() == {"updated": "v = 1", "removed": "v = 3"}
        assert instruments.registry.get_sample_value("tocsin_subscription_ties_total") == 2
        assert "unknown for 1 subscription ('updated')" in next(line for line in job.log if "equal timestamps" in line)
    finally:
        job.stop()
