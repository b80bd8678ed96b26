"""``tocsin dead-letters --replay`` sends truncated records whole, tells of failures, and sends each once."""

import json
import signal
import subprocess
import time
from contextlib import closing

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

import tocsin
from tests.support.stream.undelivered import LARGE, NOW, Outages
from tocsin.stream.apps.client.reading.reader import TopicReader
from tocsin.stream.apps.client.replaying import redelivery, replay_marks
from tocsin.stream.apps.client.results import REPLAYED
from tocsin.stream.base.config.settings import load_settings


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
