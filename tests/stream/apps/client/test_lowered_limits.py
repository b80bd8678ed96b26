"""A job and its clients pause, resume, remove and repeat a subscription that they would no longer accept as new."""

import json

import pytest

import tocsin
from tests.support.schemas.avro_subscriptions import encode_subscription_avro
from tests.support.stream.console import run_command
from tests.support.stream.served import served
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.records import Subscription
from tocsin.stream.records.entries import UNTIMED_HEADER
from tocsin.testing import MemoryClient

COSTLY, CHANGED = "a = 1 or b = 2", "a = 1 or b = 3"
LOWERED = {"limits.leaves": 1, "limits.key_bytes": 8}
LONG_ID = "t/with a long id"


@pytest.fixture
def lowered(job):
    """Return a client of the job, which has accepted two subscriptions before its limits were lowered."""
    with tocsin.Client(settings=job.settings) as client:
        client.subscribe_many({"t/old": COSTLY, LONG_ID: "a = 1"})
    job.start()
    job.catch_up()
    job.fixed |= LOWERED
    job.start()
    with tocsin.Client(settings=job.settings) as client:
        yield client


def states(client):
    return {one.id: one.paused for one in client.subscriptions()}


def test_a_client_pauses_repeats_and_removes_but_changes_nothing(job, lowered, while_indexing):
    for id_ in ("t/old", LONG_ID):
        while_indexing(lowered.pause, id_, wait=True)
    job.rebuild()
    assert states(lowered) == {"t/old": True, LONG_ID: True}
    while_indexing(lowered.resume, LONG_ID, wait=True)
    while_indexing(lowered.subscribe, "t/old", COSTLY, wait=True)
    assert while_indexing(lowered.subscribe_many, lowered.subscriptions(), wait=True) == 2
    result = while_indexing(lowered.replace, [*lowered.subscriptions(), ("t/new", "c = 1")], prefix="t/", wait=True)
    assert (result.added, result.unchanged) == (1, 2)
    for write in (lowered.subscribe_many, lowered.replace):
        for refused in ({"t/old": CHANGED}, {"t/copy": COSTLY}):
            with pytest.raises(tocsin.ValidationError, match=r"limits\.leaves"):
                write(refused)
    with pytest.raises(tocsin.ValidationError, match=r"topics\.outputs"):
        lowered.replace({"t/new": {"filter": "c = 1", "topic": "other"}})
    while_indexing(lowered.unsubscribe, LONG_ID, wait=True)
    assert (states(lowered), job.dead_letters()) == ({"t/new": False, "t/old": False}, [])


def test_the_job_compares_a_record_with_the_write_before_it(job, lowered):
    ids = {"kept": [COSTLY, CHANGED, COSTLY], "moved": [COSTLY], "back": ["c = 1", COSTLY]}
    ids |= {"gone": [COSTLY, None], "revived": [None, COSTLY]}
    job.start(**{"limits.leaves": 2})
    for id_ in ids:
        job.write(id_, COSTLY)
    job.catch_up()
    job.start()
    for id_, texts in ids.items():
        for text in texts:
            job.write(id_, text, partition=int(id_ == "moved"))
    job.catch_up()
    for _ in range(2):
        assert [job.filters().get(id_) for id_ in ids] == [COSTLY, COSTLY, "c = 1", None, None]
        assert job.dead_letters() == [(id_, "expression.too_many_leaves") for id_ in ("back", "kept", "revived")]
        job.rebuild(at_once=2)


def test_a_repeat_in_another_partition_undoes_no_removal_and_outranks_no_change(job, lowered):
    job.start(**{"limits.leaves": 2})
    for id_ in ("gone", "changed"):
        job.write(id_, COSTLY, partition=0)
    job.catch_up()
    job.start()
    job.write("gone", COSTLY, partition=1)
    for partition in (1, 0):
        job.producer.produce(job.source, None, "gone", partition=partition, headers=[(UNTIMED_HEADER, b"")])
    assert job.producer.flush(30) == 0
    job.step({0: 0, 1: 10})
    job.write("changed", COSTLY, partition=1)
    job.write("changed", "c = 1", partition=0)
    job.catch_up()
    assert ([job.filters().get(id_) for id_ in ("gone", "changed")], job.dead_letters()) == ([None, "c = 1"], [])


def test_a_micro_batch_that_is_run_again_rejects_no_repeat(job, lowered, monkeypatch):
    lowered.pause("t/old")
    with monkeypatch.context() as patch:
        patch.setattr(type(job.prepared.writer), "publish", lambda *_: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            job.catch_up()
    job.start()
    job.catch_up()
    assert (states(lowered)["t/old"], job.dead_letters()) == (True, [])


def test_the_commands_repeat_it(job, lowered, tmp_path):
    names = ("kafka.bootstrap_servers", "job.name", "job.index_dir", "topics.subscriptions", "topics.dead_letters")
    given = {name: getattr(getattr(job.settings, name.split(".")[0]), name.split(".")[1]) for name in names}
    given |= LOWERED | {"limits.record_bytes": 50}
    options = [part for name, value in given.items() for part in ("--set", f"{name}={value}")]
    exported = run_command("index", "export", *options).stdout
    rules = tmp_path / "rules.json"
    rules.write_text(json.dumps({"rules": [{"id": "t/old", "filter": COSTLY}, {"id": LONG_ID, "filter": "a = 1"}]}))
    for command in (
        ("subscribe", "t/old", COSTLY),
        ("index", "import", "-"),
        ("index", "import", "-", "--replace"),
        ("rules", "apply", str(rules), "--prefix", "t/", "--no-wait"),
    ):
        done = run_command(*command, *options, stdin=exported)
        assert done.returncode == 0, done.stderr
        job.catch_up()
    assert run_command("subscribe", "t/old", CHANGED, *options).returncode == 1
    rules.write_text(json.dumps({"rules": [{"id": "t/new", "filter": "a = 1", "topic": "other"}]}))
    assert "topics.outputs" in run_command("rules", "apply", str(rules), "--prefix", "t/", *options).stderr
    assert (job.filters(), job.dead_letters()) == ({"t/old": COSTLY, LONG_ID: "a = 1"}, [])


def test_the_server_pauses_and_repeats_it(job, lowered, while_indexing):
    with served(job.settings) as api:
        paused = while_indexing(api, "PATCH", "/api/subscriptions/t/old", {"paused": True})
        found = api("GET", "/api/subscriptions/t/old").body
        assert (found["paused"], found["etag"]) == (True, paused.headers["ETag"])
        assert while_indexing(api, "PUT", "/api/subscriptions/t/old", found).status == 200
        assert api("PUT", "/api/subscriptions/t/old", found | {"priority": 1}).error[1] == "expression.too_many_leaves"


def test_an_avro_producer_pauses_it(job, lowered):
    job.start(**{"subscriptions.format": "avro"})
    for id_ in ("t/old", "t/copy"):
        value = encode_subscription_avro(Subscription(id_, parse_filter(COSTLY), paused=True))
        job.producer.produce(job.source, value, id_)
    assert job.producer.flush(30) == 0
    job.catch_up()
    assert (states(lowered)["t/old"], job.dead_letters()) == (True, [("t/copy", "expression.too_many_leaves")])


def test_a_memory_client_has_the_same_rule_also_for_a_check_that_is_no_limit():
    old = {"filter": COSTLY, "topic": "no-longer-permitted"}
    with MemoryClient(settings=LOWERED) as client:
        client._gateway._job.put(decode_subscription("old", json.dumps(old).encode()))
        client.pause("old")
        assert client.replace({"old": old}).changed == 1
        client.subscribe("old", old, paused=True, wait=True)
        with pytest.raises(tocsin.ValidationError):
            client.subscribe("old", old, priority=1)
        assert (states(client), client.dead_letters()) == ({"old": True}, [])
