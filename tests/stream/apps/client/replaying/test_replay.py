"""Replaying dead letters never overwrites a newer subscription."""

import msgspec

import tocsin
from tocsin.stream.apps.client.replaying.repetitions import REPLAY_HEADER
from tocsin.stream.apps.client.results import GONE, SUPERSEDED
from tocsin.stream.apps.client.writing.transaction import Transactions
from tocsin.stream.records.record_headers import ORIGINAL_TIME_HEADER

LONG = "a = 1 and b = 2 and c = 3"


def skipped(result):
    return {letter.key.decode(): why for letter, why in result.skipped}


def test_a_subscription_is_replayed_once_and_only_if_it_is_the_latest_record_of_its_id(job, client, monkeypatch):
    job.write("fixed", "a = 0", partition=1)
    for id_ in ("fixed", "updated", "removed", "elsewhere", "raced", "raced elsewhere"):
        job.write(id_, LONG)
    job.start(**{"limits.leaves": 2})
    job.catch_up()
    job.write("updated", "a = 2")
    job.write("removed", None)
    job.write("elsewhere", "a = 3", partition=1)
    job.start()
    send, races = Transactions.send, [("raced", "a = 4")]

    def send_after_another_writer(self, writes):
        if races:
            job.write(*races.pop())
        return send(self, writes)

    monkeypatch.setattr(Transactions, "send", send_after_another_writer)
    letters = client.dead_letters()
    result = client.replay(letters)
    job.write("raced elsewhere", "a = 5", partition=1)  # its clock is behind that of the replay
    assert [letter.key for letter in result.sent] == [b"fixed", b"raced elsewhere"]
    assert skipped(result) == dict.fromkeys(("updated", "removed", "elsewhere", "raced"), SUPERSEDED)
    job.catch_up()
    newer = {"updated": "a = 2", "elsewhere": "a = 3", "raced": "a = 4", "raced elsewhere": "a = 5"}
    assert job.filters() == {"fixed": LONG} | newer
    assert client.replay(letters).sent == []


def test_a_replacement_that_keeps_the_accepted_version_supersedes_a_rejected_one(job, client):
    job.write("kept", "a = 0")
    job.write("kept", LONG)
    job.start(**{"limits.leaves": 2})
    job.catch_up()
    client.replace({"kept": "a = 0"})
    job.start()
    assert skipped(client.replay(client.dead_letters())) == {"kept": SUPERSEDED}
    job.catch_up()
    assert job.filters() == {"kept": "a = 0"}


def test_a_subscription_is_not_moved_to_another_partition(job):
    job.write("misplaced", "a = 0")
    (record,) = job.records(job.topics.subscriptions, 0)
    place = job.topics.subscriptions, 0, record.offset(), 0
    letter = tocsin.DeadLetter("subscription.wrong_partition", "", *place, record.key(), record.value())
    strict = msgspec.structs.replace(job.settings.subscriptions, partitioner="murmur2")
    with tocsin.Client(settings=msgspec.structs.replace(job.settings, subscriptions=strict)) as client:
        assert "wrong partition" in skipped(client.replay([letter]))["misplaced"]


def test_a_truncated_subscription_is_replayed_whole_and_a_foreign_one_not_at_all(job, client):
    job.fixed["kafka.client.message.max.bytes"] = 4000
    large = f"a = '{'x' * 5000}'"
    job.write("large", large)
    job.start(**{"limits.record_bytes": 1000})
    job.catch_up()
    (letter,) = client.dead_letters()
    assert letter.truncated
    assert client.replay([msgspec.structs.replace(letter, value=b"of a recreated topic")]).sent == []
    assert client.replay([letter]).sent == [letter]
    job.start()
    job.catch_up()
    assert job.filters() == {"large": large}


def test_a_letter_of_a_recreated_topic_does_not_stand_for_the_subscription_at_its_offset(job, client):
    job.write("new", LONG)
    job.start(**{"limits.leaves": 2})
    job.catch_up()
    (letter,) = client.dead_letters()
    result = client.replay([msgspec.structs.replace(letter, key=b"old"), letter])
    assert (result.sent, skipped(result)) == ([letter], {"old": GONE})


def test_an_event_returns_to_its_partition_with_its_headers(job, client):
    def letter(key, offset, topic=job.topics.events, **more):
        return tocsin.DeadLetter("event.json", "", topic, 1, offset, 0, key.encode(), b"{}", **more)

    result = client.replay(
        [
            letter("event", 7, headers=(("trace", b"t"),)),
            letter("event", 8, headers=(("trace", b"t"), (REPLAY_HEADER, b"1/7"), (ORIGINAL_TIME_HEADER, b"0"))),
            letter("cut", 9, truncated=True),
            letter("notification", -1, job.topics.notifications),
        ]
    )
    assert skipped(result).keys() == {"event", "cut", "notification"}
    (record,) = job.records(job.topics.events, 1)
    assert (record.key(), record.value()) == (b"event", b"{}")
    assert record.headers() == [("trace", b"t"), (REPLAY_HEADER, b"1/7"), (ORIGINAL_TIME_HEADER, b"0")]
