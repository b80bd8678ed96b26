"""``tocsin dead-letters --replay`` sends truncated records whole, tells of failures, and sends each once."""

import json
import random
import signal
import subprocess
import time
from contextlib import closing

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

import tocsin
from tests.e2e.harness import set_topic_config
from tests.support.waiting import wait_for
from tocsin.schemas.records import DeadLetter
from tocsin.stream.apps.client.reading.reader import TopicReader
from tocsin.stream.apps.client.replaying import redelivery, replay_marks
from tocsin.stream.apps.client.results import GONE, OVERWRITTEN, REPLAYED
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.kafka import clients, finalization
from tocsin.stream.kafka.dead_letter_record import dead_letter_record, record_bytes

NOW = time.time_ns() // 1_000_000
COMPACTED = {"cleanup.policy": "compact"}
LARGE = random.Random(0).randbytes(997_000)


class Outages:
    """The topics of a router, and dead letters as its job writes them."""

    def __init__(self, line):
        self.line, self.offset, self.admin = line, 0, AdminClient({"bootstrap.servers": line.bootstrap})
        line.environment |= {"TOCSIN_JOB__EMIT": "forward", "TOCSIN_TOPICS__OUTPUTS": f"{line.prefix}.tenant.*"}
        assert line("topics").returncode == 0

    def topic(self, tenant):
        return f"{self.line.prefix}.tenant.{tenant}"

    def create(self, tenant, **config):
        self.admin.create_topics([NewTopic(name := self.topic(tenant), 1, 1, config=config)])[name].result(30)
        wait_for(lambda: name in self.admin.list_topics(timeout=10).topics, 30)

    def reject(self, tenant, *values, headers=(), millis=NOW):
        """Publish events, and a dead letter for each. Without a tenant, the job has rejected the events themselves."""
        line, events, letters = self.line, [], []
        for value in values:
            events.append({"key": b"k", "value": value, "headers": [*headers], "timestamp": millis, "partition": 0})
            reason, place = "destination.missing" if tenant else "event.json", (line.events, 0, self.offset)
            letter = DeadLetter(b"k", value, reason, "", *place, tuple(headers), millis)
            record = dead_letter_record(letter, record_bytes(1_048_588), tenant and self.topic(tenant))
            letters.append(dict(zip(("key", "value", "headers"), record, strict=True), partition=self.offset % 2))
            self.offset += 1
        line.produce(line.events, events)
        line.produce(line.dead_letters, letters)

    def forward(self, tenant, value, millis=NOW):
        """Publish an event, and its copy."""
        record = {"key": b"k", "value": value, "timestamp": millis, "partition": 0}
        for topic in (self.line.events, self.topic(tenant)):
            self.line.produce(topic, [record])
        self.offset += 1

    def forget_events(self):
        for answer in self.admin.delete_records([TopicPartition(self.line.events, 0, self.offset)]).values():
            answer.result(30)

    def replay(self, *options):
        return self.line("dead-letters", "--replay", *(options or ("--reason", "destination")))

    def received(self, tenant):
        return [record.value() for record in self.line.messages(self.topic(tenant))]


@pytest.fixture
def outages(fresh):
    return Outages(fresh)


def test_a_truncated_record_is_replayed_whole_and_one_that_is_gone_fails_the_command(outages):
    line, small, large = outages.line, [("h", b"1"), ("tocsin.own", None)], [("h", LARGE[:300_000])]
    outages.reject("a", LARGE, headers=small)
    outages.reject("a", LARGE[:697_000], headers=large)
    outages.reject("", b"{", headers=large)
    assert all("tocsin.truncated" in dict(letter.headers()) for letter in line.messages(line.dead_letters))
    outages.create("a")
    assert outages.replay("--last", "3").returncode == 0
    found = [(one.key(), one.value(), one.headers(), one.timestamp()[1]) for one in line.messages(outages.topic("a"))]
    assert found == [(b"k", LARGE, small, NOW), (b"k", LARGE[:697_000], large, NOW)]
    assert line.messages(line.events)[3].headers()[:1] == large

    failed = outages.replay("--at", "0/1", "--again", "--set", "notifications.ids_header=ids")
    assert (failed.returncode, "has lost the header ids" in failed.stderr) == (1, True)
    for answer in outages.admin.delete_records([TopicPartition(line.events, 0, 1)]).values():
        answer.result(30)
    failed = outages.replay("--at", "0/0", "--again")
    assert (failed.returncode, f"no longer in {line.events}" in failed.stderr) == (1, True)
    outages.offset = 1  # as if the topic had been recreated
    outages.reject("b", LARGE[::-1])
    outages.create("b")
    assert outages.replay("--destination", outages.topic("b")).returncode == 1
    assert (len(outages.received("a")), outages.received("b")) == (2, [])


def test_each_outage_is_replayed_once_and_a_failed_record_stays_new(outages, monkeypatch):
    monkeypatch.setattr(replay_marks, "RANGES_AT_ONCE", 1)
    line, large = outages.line, LARGE[:3000]
    outages.reject("a", b"1", b"2", large, b"3", b"4")
    outages.reject("b", b"5")
    assert outages.replay().returncode == 1
    outages.create("a", **{"max.message.bytes": "2000"})
    assert outages.replay("--destination", outages.topic("a"), "--new").returncode == 1
    outages.reject("a", b"6")
    listed = line("dead-letters", "--new")
    assert (sorted(json.loads(one)["offset"] for one in listed.stdout.splitlines()), listed.stderr) == ([2, 5, 6], "")
    outages.create("b")
    assert "replayed 2 records, skipped 5" in outages.replay().stderr
    assert (outages.received("a"), outages.received("b")) == ([b"1", b"2", b"3", b"4", b"6"], [b"5"])
    done = outages.replay("--destination", outages.topic("b"), "--new")
    assert (done.returncode, "no new dead letters" in done.stderr) == (0, True)
    assert len(line("dead-letters").stdout.splitlines()) == 7


@pytest.mark.parametrize("tenant", ["a", ""], ids=["destination", "events"])
def test_the_command_and_the_client_repeat_a_replay_only_if_told_to(outages, tenant):
    line = outages.line
    outages.reject(tenant, b"1", b"2", b"3")
    outages.create("a")
    with tocsin.Client(settings=load_settings(environ=line.environment)) as client:
        letters = client.dead_letters()
        assert client.replay(letters[:1]).sent == letters[:1]
        assert "replayed 2 records, skipped 1" in outages.replay("--last", "3").stderr
        second = outages.replay("--last", "2")
        assert (second.returncode, second.stdout, "--again" in second.stderr) == (0, "", True)
        assert client.replay(letters) == tocsin.Replay([], [(letter, REPLAYED) for letter in letters])
        assert client.replay(letters[:1], again=True).sent == letters[:1]
    assert "replayed 3 records" in outages.replay("--last", "3", "--again").stderr
    assert len(line.messages(outages.topic("a")) if tenant else line.messages(line.events)[3:]) == 7


def numbers(start, stop):
    return [b"%d" % number for number in range(start, stop)]


@pytest.mark.parametrize("tenant", ["a", ""], ids=["destination", "events"])
def test_letters_from_a_recreated_topic_are_no_repetitions(outages, tenant):
    for values, millis in ((b"12", NOW - 2), (b"12", NOW - 2), (b"32", NOW - 1)):
        outages.offset = 0
        outages.reject(tenant, *(bytes([value]) for value in values), millis=millis)
    outages.create("a")
    done = outages.replay("--last", "6", "--new")
    assert (done.returncode, "replayed 4 records, skipped 2" in done.stderr) == (0, True)
    if tenant:
        assert outages.received("a") == [b"1", b"2", b"3", b"2"], "the records of the earlier topic come first"
    else:
        assert sorted(one.value() for one in outages.line.messages(outages.line.events)[6:]) == [b"1", b"2", b"2", b"3"]


def test_a_replay_warns_of_records_that_their_destination_may_delete_at_once(outages):
    hour = {"retention.ms": "3600000"}
    outages.create("short", **hour)
    outages.create("stamped", **hour, **{"message.timestamp.type": "LogAppendTime"})
    for tenant in ("short", "stamped"):
        outages.reject(tenant, b"1", b"2", millis=time.time_ns() // 1_000_000 - 7_200_000)
        outages.reject(tenant, b"3", millis=time.time_ns() // 1_000_000)
    done = outages.replay()
    (warning,) = (line for line in done.stderr.splitlines() if "retention.ms" in line)
    assert (done.returncode, f"{outages.topic('short')} gets 2 records" in warning) == (0, True)
    assert f"'tocsin dead-letters --destination {outages.topic('short')} --replay --again'" in warning


def test_a_rejected_chunk_is_sent_singly_and_in_order(outages, monkeypatch):
    monkeypatch.setattr(redelivery, "RECORDS_AT_ONCE", 4)
    outages.create("a", **{"message.timestamp.before.max.ms": str(10**9)})
    outages.reject("a", *numbers(0, 5))
    outages.reject("a", b"too old", millis=NOW - 2 * 10**9)
    outages.reject("a", *numbers(5, 10))
    assert "replayed 10 records, skipped 1" in outages.replay().stderr
    assert outages.received("a") == numbers(0, 10)
    assert [json.loads(one)["value"] for one in outages.line("dead-letters", "--new").stdout.splitlines()] == [
        "too old"
    ]


def test_an_interrupted_replay_completes_its_chunk_and_continues_there(outages, monkeypatch):
    outages.reject("a", *numbers(0, 5))
    outages.create("a")
    deliver = redelivery._deliver

    def interrupt_in_the_second(producer, topic, letters):
        if letters[0].value == b"2":
            signal.raise_signal(signal.SIGINT)
        return deliver(producer, topic, letters)

    with monkeypatch.context() as patch:
        patch.setattr(redelivery, "RECORDS_AT_ONCE", 2)
        patch.setattr(redelivery, "_deliver", interrupt_in_the_second)
        assert outages.replay().returncode == 130
    assert outages.received("a") == numbers(0, 4)
    assert outages.replay().returncode == 0
    assert outages.received("a") == numbers(0, 5)


@pytest.mark.parametrize("number", [signal.SIGTERM, pytest.param(signal.SIGKILL, marks=pytest.mark.exhaustive)])
def test_a_terminated_replay_has_marked_what_it_sent(outages, number):
    line, values, topic = outages.line, numbers(0, 10_000), outages.topic("a")
    outages.reject("a", *values)
    outages.create("a")
    with closing(Consumer({"bootstrap.servers": line.bootstrap, "group.id": "look"})) as consumer:
        with line.start("dead-letters", "--destination", topic, "--replay", stdout=subprocess.DEVNULL) as run:
            while consumer.get_watermark_offsets(TopicPartition(topic, 0), 30)[1] <= 1_000 and run.poll() is None:
                time.sleep(0.005)
            run.send_signal(number)
        assert run.returncode in (0, -number)
    assert outages.replay().returncode == 0
    received = outages.received("a")
    assert list(dict.fromkeys(received)) == values
    assert len(received) - len(values) <= (1_000 if number == signal.SIGKILL else 0)


def test_an_open_transaction_of_the_job_hides_no_mark(outages, monkeypatch):
    line, deliver, read_to = outages.line, redelivery._deliver, TopicReader.read_to
    outages.reject("a", b"1")
    outages.create("a")
    job = Producer({"bootstrap.servers": line.bootstrap, "transactional.id": f"{line.prefix}.job"})
    job.init_transactions(60)

    def begin_and_deliver(*arguments):
        job.begin_transaction()
        job.produce(line.dead_letters, b"", partition=0)
        job.flush(60)
        return deliver(*arguments)

    def abort_after_the_first_batch(reader, end=None):
        batches = read_to(reader, end)
        yield next(batches)
        if end is not None:  # the read for the marks
            job.abort_transaction(60)
        yield from batches

    with monkeypatch.context() as patch:
        patch.setattr(redelivery, "_deliver", begin_and_deliver)
        assert outages.replay().returncode == 0
    with monkeypatch.context() as patch:
        patch.setattr(TopicReader, "read_to", abort_after_the_first_batch)
        assert outages.replay().returncode == 0
    assert outages.received("a") == [b"1"]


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
    outages.reject("a", *numbers(0, 4))
    deliver = redelivery._deliver

    def be_overtaken_after_the_second(producer, topic, letters):
        errors = deliver(producer, topic, letters)
        if letters[0].value == b"1":
            outages.forward("a", None)
        return errors

    monkeypatch.setattr(redelivery, "RECORDS_AT_ONCE", 1)
    monkeypatch.setattr(redelivery, "_deliver", be_overtaken_after_the_second)
    assert (outages.replay().returncode, outages.received("a")) == (0, [b"0", b"1", None])
