"""A sample of a topic has the latest records of all partitions together, and reads few others."""

import json

import pytest
from confluent_kafka import TIMESTAMP_CREATE_TIME, Message
from hypothesis import given
from hypothesis import strategies as st

from tests.support.stream.command_line import CommandLine
from tests.support.stream.console import in_process
from tests.support.stream.own_topics import settings_of_its_own
from tests.support.stream.served import served
from tocsin.stream.apps.preview.latest_records import read_latest
from tocsin.stream.kafka.topics import ensure_topics


class Topic:
    """Partitions as lists of timestamps. None stands for an offset without a record, such as a commit marker."""

    def __init__(self, *partitions):
        self.partitions = partitions
        self.rounds = 0
        self.offsets_read = 0

    def latest(self, size, **options):
        retained = {("t", number): range(len(times)) for number, times in enumerate(self.partitions)}
        return read_latest(self._read, retained, size, **options)

    def _read(self, ranges):
        self.rounds += 1
        for (topic, partition), offsets in ranges.items():
            self.offsets_read += len(offsets)
            for offset in offsets:
                if (time := self.partitions[partition][offset]) is not None:
                    yield Message(topic, partition, offset, timestamp=(TIMESTAMP_CREATE_TIME, time))


def times_of(latest):
    return sorted(record.timestamp()[1] for record in latest.records)


def dealt(pattern, count=20_000):
    """Return partitions that have got the times below ``count`` by repeating a pattern of their numbers."""
    partitions = [[] for _ in range(max(pattern) + 1)]
    for time in range(count):
        partitions[pattern[time % len(pattern)]].append(time)
    return partitions


@given(st.lists(st.lists(st.none() | st.integers(0, 3), max_size=60), max_size=5), st.integers(1, 80))
def test_the_result_has_the_highest_timestamps_whatever_the_gaps_and_ties(steps, size):
    partitions = [
        [None if step is None else sum(filter(None, own[: at + 1])) for at, step in enumerate(own)] for own in steps
    ]
    every = sorted(time for times in partitions for time in times if time is not None)
    latest = Topic(*partitions).latest(size)
    assert times_of(latest) == every[-size:]
    assert not latest.is_all if len(every) > size else latest.is_all


@pytest.mark.parametrize(
    "partitions",
    [
        pytest.param(dealt(range(12)), id="even"),
        pytest.param(dealt([0] * 16 + [1] * 9), id="demo"),
        pytest.param(dealt([number for number in range(8) for _ in range(2**number)]), id="halving"),
        pytest.param([range(1000, 20_000), *[range(1000)] * 50], id="one busy"),
    ],
)
def test_few_records_are_read_in_few_rounds(partitions):
    topic = Topic(*partitions)
    assert times_of(topic.latest(1000)) == list(range(19_000, 20_000))
    assert topic.offsets_read <= 3000
    assert topic.rounds <= 4


def test_a_long_stretch_without_records_is_crossed_in_few_rounds():
    topic = Topic([5, 6, *[None] * 100_000], [1, 2, 3])
    assert times_of(topic.latest(3)) == [3, 5, 6]
    assert topic.rounds < 30


@pytest.mark.parametrize("late", range(80, 100))
def test_a_late_event_neither_hides_its_partition_nor_leaves_a_gap(late):
    busy = [0 if offset == late else 1000 + offset for offset in range(100)]
    records = Topic(busy, range(100)).latest(20).records
    assert [(record.partition(), record.offset()) for record in records] == [(0, at) for at in range(80, 100)]


def test_falling_timestamps_do_not_make_it_read_the_whole_topic():
    topic = Topic(*[range(100_000, 0, -1)] * 3)
    assert len(topic.latest(1000).records) == 1000
    assert topic.offsets_read < 5000


def test_a_clock_far_ahead_does_not_displace_the_other_partitions():
    assert times_of(Topic([10**6] * 1200, range(5000)).latest(1000, horizon=10**4)) == list(range(4000, 5000))
    assert len(Topic([10**6] * 1200).latest(1000, horizon=10**4).records) == 1000


def test_the_command_and_the_api_give_the_share_of_the_latest_events(broker):
    settings = settings_of_its_own(broker, "topics.partitions=3")
    ensure_topics(settings)
    topic = settings.topics.events
    origins = ["LGA"] * 600 + (["EWR"] * 9 + ["JFK"] * 16) * 80
    records = [
        {"value": json.dumps({"origin": origin}), "partition": "EJL".index(origin[0]), "timestamp": 1000 + n}
        for n, origin in enumerate(origins)
    ]
    CommandLine(broker.bootstrap_servers).produce(topic, records)
    options = ["--set", f"kafka.bootstrap_servers={broker.bootstrap_servers}", "--set", f"topics.events={topic}"]
    assert in_process("preview", "origin = 'EWR'", *options).stdout.startswith("360 of 1,000 events matched (36.0%)")
    with served(settings) as api:
        report = api("POST", "/api/preview", {"filter": "origin = 'EWR'"}).body
    assert (report["matches"], report["events"]) == (360, 1000)
