"""A replay into a compacted topic restores no old value and no deleted key, and sends a key's latest letter."""

from concurrent.futures import Future

import pytest
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import ConfigEntry

import tocsin
from tests.e2e.harness import set_topic_config
from tests.support.stream.undelivered import LARGE, NOW, Outages
from tocsin.stream.apps.client.replaying import key_order, redelivery
from tocsin.stream.apps.client.results import GONE, OVERWRITTEN
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.kafka import clients, finalization

COMPACTED = {"cleanup.policy": "compact"}


@pytest.fixture
def outages(fresh):
    return Outages(fresh)


@pytest.mark.parametrize("clock", ["CreateTime", "LogAppendTime"])
@pytest.mark.parametrize("step", [0, 1, -1], ids=["one millisecond", "rising times", "falling times"])
def test_a_compacted_destination_gets_only_letters_that_follow_its_record_of_their_key(outages, clock, step):
    outages.create("a", **COMPACTED, **{"message.timestamp.type": clock})
    outages.reject("a", b"old", LARGE, millis=NOW - step)
    outages.forward("a", None)
    outages.reject("a", b"new", b"newest", millis=NOW + step)
    done = outages.replay("--at", "0/3")
    assert (done.returncode, outages.received("a")) == (0, [None, b"new"])
    done = outages.replay()
    assert (done.returncode, done.stderr.count(OVERWRITTEN)) == (0, 2)
    assert outages.received("a") == [None, b"new", b"newest"]
    assert outages.line("dead-letters", "--new").stdout == ""
    assert outages.replay("--last", "4", "--again").returncode == 0
    assert outages.received("a")[3:] == [b"newest"]


def test_a_notification_is_compared_with_a_compacted_destination_by_the_time_of_its_rejection(outages):
    outages.create("a", **COMPACTED)
    line, topic = outages.line, outages.topic("a")
    line.produce(topic, [{"key": b"k", "value": b"present", "timestamp": NOW - 20}])
    old, new, newest = (
        tocsin.DeadLetter("destination.missing", "", topic, -1, -1, NOW - age, b"k", b"%d" % age, destination=topic)
        for age in (30, 10, 5)
    )
    with tocsin.Client(settings=load_settings(environ=line.environment)) as client:
        assert client.replay([old, new]).skipped == [(old, OVERWRITTEN)]
        assert client.replay([newest]).sent == [newest], "the copy of an earlier letter is not newer"
        [(_, why)] = client.replay([newest]).failed
    assert "may be newer" in why
    assert "grant" not in why
    assert outages.received("a") == [b"present", b"10", b"5"]


def compact_events(outages, tombstone_ms=86_400_000):
    for name, value in (COMPACTED | {"delete.retention.ms": str(tombstone_ms)}).items():
        set_topic_config(outages.line.bootstrap, outages.line.events, name, value)


@pytest.mark.parametrize("newer", [None, b"{}"], ids=["tombstone", "value"])
def test_an_event_does_not_overwrite_a_newer_record_in_a_compacted_events_topic(outages, newer):
    compact_events(outages)
    outages.reject("", b"{old")
    outages.line.produce(outages.line.events, [{"key": b"k", "value": newer, "timestamp": NOW - 1, "partition": 0}])
    done = outages.replay("--reason", "event")
    assert (done.returncode, OVERWRITTEN in done.stderr) == (0, True)
    assert [record.value() for record in outages.line.messages(outages.line.events)] == [b"{old", newer]


def test_the_latest_event_of_a_key_returns_to_a_compacted_events_topic_again_and_again(outages):
    compact_events(outages)
    outages.reject("", b"{old", b"{latest")
    for _ in range(2):
        assert outages.replay("--reason", "event", "--again").returncode == 0
    assert [record.value() for record in outages.line.messages(outages.line.events)] == [b"{old", *[b"{latest"] * 3]


def test_an_event_stays_deleted_after_its_topic_has_dropped_the_tombstone(outages):
    compact_events(outages, tombstone_ms=1_000)
    events = outages.line.events
    outages.line.produce(events, [{"key": b"other", "value": b"{}", "partition": 0}] * 2)
    old = tocsin.DeadLetter("event.json", "", events, 0, 1, NOW - 60_000, b"k", b"{")
    with tocsin.Client(settings=load_settings(environ=outages.line.environment)) as client:
        assert client.replay([old]).skipped == [(old, GONE)]


def test_no_key_counts_as_deleted_in_a_topic_that_keeps_its_tombstones_for_ever(outages, monkeypatch):
    def describe(_, resources, **__):
        config = COMPACTED | {"delete.retention.ms": "-1"}  # which Redpanda reports, and Kafka does not accept
        (answer := Future()).set_result({name: ConfigEntry(name, value) for name, value in config.items()})
        return dict.fromkeys(resources, answer)

    outages.line.produce(outages.line.events, [{"key": b"other", "value": b"{}", "partition": 0}] * 2)
    old = tocsin.DeadLetter("event.json", "", outages.line.events, 0, 1, NOW - 60_000, b"k", b"{")
    monkeypatch.setattr(finalization.AdminClient, "describe_configs", describe)
    assert replay(outages, old).sent == [old]


def test_a_letter_stays_new_if_the_question_about_compaction_times_out(outages, monkeypatch):
    def time_out(*_, **__):
        raise KafkaException(KafkaError(KafkaError._TIMED_OUT))

    outages.create("a", **COMPACTED)
    outages.reject("a", b"old", millis=NOW - 1)
    outages.forward("a", None)
    with tocsin.Client(settings=load_settings(environ=outages.line.environment)) as client:
        letters = client.dead_letters()
        monkeypatch.setattr(finalization.AdminClient, "describe_configs", time_out)
        monkeypatch.setattr(clients, "RETRY_SECONDS", 1)
        assert len(client.replay(letters).failed) == 1
    assert outages.received("a") == [None]


def test_a_destination_without_compaction_gets_every_letter(outages):
    outages.create("a")
    outages.reject("a", b"old", millis=NOW - 1)
    outages.forward("a", b"new")
    assert (outages.replay().returncode, outages.received("a")) == (0, [b"new", b"old"])


def test_a_letter_stays_new_if_nothing_tells_whether_it_is_outdated(outages):
    outages.create("a", **COMPACTED)
    outages.reject("a", b"old")
    outages.forward("a", None)
    outages.forget_events()
    done = outages.replay()
    assert (done.returncode, "may be newer" in done.stderr, outages.received("a")) == (1, True, [None])
    assert len(outages.line("dead-letters", "--new").stdout.splitlines()) == 1


def test_a_key_stays_deleted_after_the_destination_has_dropped_its_tombstone(outages):
    old = NOW - 60_000
    for tenant in "ab":
        outages.create(tenant, **COMPACTED, **{"delete.retention.ms": "1000"})
    outages.reject("a", b"deleted", millis=old)
    outages.line.produce(outages.line.events, [{"key": b"k", "value": None, "timestamp": old + 1, "partition": 0}])
    outages.offset += 1
    assert (outages.replay().returncode, outages.received("a")) == (0, [])
    outages.reject("b", b"unknown", millis=old + 2)
    outages.forget_events()
    done = outages.replay()
    assert (done.returncode, "delete.retention.ms" in done.stderr, outages.received("b")) == (0, True, [b"unknown"])


def test_a_record_that_the_job_writes_during_a_replay_is_newer_and_the_replays_own_are_not(outages, monkeypatch):
    outages.create("a", **COMPACTED)
    outages.reject("a", b"0", b"1", b"2", b"3")
    deliver = redelivery._deliver

    def be_overtaken_after_the_second(producer, topic, letters):
        errors = deliver(producer, topic, letters)
        if letters[0].value == b"1":
            outages.forward("a", None)
        return errors

    monkeypatch.setattr(redelivery, "RECORDS_AT_ONCE", 1)
    monkeypatch.setattr(redelivery, "_deliver", be_overtaken_after_the_second)
    assert (outages.replay().returncode, outages.received("a")) == (0, [b"0", b"1", None])


def letter_of(outages, partition, offset, value, millis):
    """Return the letter of an event that was rejected when it was published."""
    place, topic = (outages.line.events, partition, offset), outages.topic("a")
    return tocsin.DeadLetter(
        "destination.missing", "", *place, millis, b"k", value, destination=topic, event_timestamp=millis
    )


def put(outages, topic, value, millis, partition=0):
    outages.line.produce(topic, [{"key": b"k", "value": value, "timestamp": millis, "partition": partition}])


def replay(outages, *letters):
    with tocsin.Client(settings=load_settings(environ=outages.line.environment)) as client:
        return client.replay(letters)


@pytest.mark.parametrize("clock", ["CreateTime", "LogAppendTime"])
def test_a_letter_stays_new_if_a_record_that_seems_newer_has_no_event_in_its_partition(outages, clock):
    """That record is from elsewhere, or its event was an earlier one with a later timestamp, and is gone."""
    outages.create("a", **COMPACTED, **{"message.timestamp.type": clock})
    put(outages, outages.line.events, b"letter", NOW - 10)
    put(outages, outages.topic("a"), None, NOW)
    assert len(replay(outages, letter_of(outages, 0, 0, b"letter", NOW - 10)).failed) == 1
    assert outages.received("a") == [None]


def test_a_later_event_outdates_a_letter_whose_original_is_gone(outages):
    outages.create("a", **COMPACTED)
    outages.reject("a", b"old")
    outages.forget_events()
    outages.forward("a", None, millis=NOW - 1)
    assert (outages.replay().returncode, outages.received("a")) == (0, [None])


@pytest.mark.parametrize(("step", "sent", "failed"), [(1, [b"first"], 0), (-1, [b"second"], 0), (0, [], 2)])
def test_of_a_keys_letters_from_two_partitions_only_the_later_is_sent(outages, step, sent, failed):
    outages.create("a", **COMPACTED)
    letters = letter_of(outages, 0, 0, b"first", NOW + step), letter_of(outages, 1, 0, b"second", NOW)
    for letter in letters:
        put(outages, letter.topic, letter.value, letter.event_timestamp, letter.partition)
    assert (len(replay(outages, *letters).failed), outages.received("a")) == (failed, sent)


def test_a_letter_stays_new_if_the_events_topic_does_not_answer(outages, monkeypatch):
    def time_out(*_):
        raise tocsin.RetriableError("timed out")

    outages.create("a", **COMPACTED)
    outages.reject("a", b"old")
    outages.forward("a", None, millis=NOW - 1)
    monkeypatch.setattr(key_order, "read_range", time_out)
    assert len(replay(outages, letter_of(outages, 0, 0, b"old", NOW)).failed) == 1
    assert outages.received("a") == [None]


def test_a_replay_warns_of_an_event_whose_tombstone_retention_may_have_deleted(outages):
    compact_events(outages, tombstone_ms=1_000)
    old = tocsin.DeadLetter("event.json", "", outages.line.events, 0, 5, NOW - 60_000, b"k", b"{")
    with pytest.warns(UserWarning, match="a key that was deleted since can return"):
        assert replay(outages, old).sent == [old]
