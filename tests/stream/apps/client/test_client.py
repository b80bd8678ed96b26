"""`tocsin.Client`: writing, waiting for the job, and looking up what it accepted."""

import base64
import json
import random
import shutil
import time
import warnings
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from functools import partial

import msgspec
import numpy as np
import pytest
from confluent_kafka.admin import AdminClient, NewPartitions
from msgspec.structs import replace

import tocsin
from tests.support.stream import console
from tests.support.stream.bare_handlers import LettersOnly
from tests.support.stream.console import in_process
from tests.support.stream.own_topics import settings_of_its_own
from tests.support.waiting import wait_for
from tocsin.index.updates.writer import IndexWriter
from tocsin.stream.apps.client.lookup import catalog
from tocsin.stream.apps.client.lookup.state_copy import StateCopy
from tocsin.stream.apps.client.reading import topic_watch
from tocsin.stream.kafka.partitioners import partition_of
from tocsin.stream.kafka.topics import ensure_topics
from tocsin.stream.state.index_label import write_label
from tocsin.stream.state.startup import state_loading

LONG = "a = 1 and b = 2 and c = 3"


def test_settings_come_from_the_file_the_environment_and_the_arguments(tmp_path, monkeypatch):
    (tmp_path / "tocsin.toml").write_text('[job]\nname = "file"\ntop = 1\nshards = 2')
    monkeypatch.setenv("TOCSIN_CONFIG", str(tmp_path / "tocsin.toml"))
    monkeypatch.setenv("TOCSIN_JOB__TOP", "7")
    given = {"job.shards": 3, "job.include_event": True, "topics.events": ["a", "b"], "kafka.client": {"acks": "all"}}
    settings = tocsin.Client("127.0.0.1:1", settings=given).settings
    assert (settings.job.name, settings.job.top, settings.job.shards, settings.job.include_event) == (
        "file",
        7,
        3,
        True,
    )
    assert (settings.topics.event_topics, settings.kafka.client) == (("a", "b"), {"acks": "all"})
    assert settings.kafka.bootstrap_servers == "127.0.0.1:1"


@pytest.mark.parametrize(
    ("call", "code"),
    [
        (lambda client: client.subscribe("s", "a ="), "filter.syntax"),
        (lambda client: client.subscribe("", "a = 1"), "key.empty"),
        (lambda client: client.subscribe("s", "a = 1", priority=float("nan")), "subscription.json"),
        (lambda client: client.subscribe("s", {"filter": object()}), "subscription.json"),
        (lambda client: client.unsubscribe("\ud800"), "key.utf8"),
        (lambda client: client.publish("[1]"), "event.not_object"),
        (lambda client: client.publish({"a": object()}), "event.json"),
        (lambda client: client.replace({"good": "a = 1", "bad": "a ="}), "filter.syntax"),
    ],
)
def test_invalid_input_is_rejected_without_a_connection(call, code):
    with pytest.raises(tocsin.ValidationError) as caught:
        call(tocsin.Client("127.0.0.1:1"))
    assert caught.value.code == code


def test_settings_that_the_client_cannot_honour_are_reported():
    with pytest.raises(tocsin.TocsinError, match=r"call tocsin.set_analyser\('whole'\)"):
        tocsin.Client(settings={"matching.analyser": "whole"})
    client = tocsin.Client("127.0.0.1:1", settings={"subscriptions.format": "avro", "events.format": "avro"})
    with pytest.raises(tocsin.TocsinError, match=r"subscriptions\.format is avro"):
        client.subscribe("s", "a = 1")
    with pytest.raises(tocsin.TocsinError, match=r"events\.format is avro"):
        client.publish({"a": 1})


def test_missing_match_counts_are_an_error_not_zero(tmp_path):
    client = tocsin.Client("127.0.0.1:1", settings={"job.checkpoint_dir": tmp_path})
    for call in (client.most_matched, lambda: client.match_count("s")):
        with pytest.raises(tocsin.TocsinError, match="there are no match counts in"):
            call()


def test_wait_returns_when_the_change_is_indexed_or_fails_with_the_reason(job, looking_up, while_indexing):
    client = looking_up
    assert client.subscriptions() == []
    with pytest.raises(tocsin.WaitTimeout, match=r"has not indexed it within 0\.1 s"):
        client.subscribe("early", "a = 0", wait=True, timeout=0.1)
    job.start(**{"limits.leaves": 2})
    options = {"priority": 2.0, "not_after": datetime(2030, 1, 1, tzinfo=UTC), "labels": {"desk": "ops"}}
    while_indexing(client.subscribe, "s", "a=1", wait=True, **options)
    assert job.filters() == {"early": "a = 0", "s": "a = 1"}

    with pytest.raises(tocsin.ValidationError, match=r"the job rejected.*limits\.leaves") as caught:
        while_indexing(client.subscribe, "s", LONG, wait=True)
    (letter,) = client.dead_letters(key="s")
    assert (letter.reason, json.loads(letter.value)) == (caught.value.code, {"filter": LONG})
    assert client.dead_letters(reason="filter.syntax") == []
    assert client.get("s") == tocsin.Subscription("s", "a = 1", **options)

    while_indexing(client.unsubscribe, "s", wait=True)
    assert (client.get("s"), job.filters()) == (None, {"early": "a = 0"})

    job.write("s", "a = 2", 1 - partition_of(b"s", "consistent", 2), int(time.time() * 1000) + 600_000)
    with pytest.raises(tocsin.TocsinError, match="no effect, because partition"):
        while_indexing(client.subscribe, "s", "a = 3", wait=True)


@pytest.fixture(params=["index", "state topic"])
def looking_up(request, job, monkeypatch, tmp_path):
    """A client that has only the job's index, or only its state topic."""
    settings = job.settings
    if request.param == "index":
        monkeypatch.setattr(StateCopy, "restore", None)
    else:
        settings = replace(settings, job=replace(settings.job, index_dir=str(tmp_path / "elsewhere")))
    with tocsin.Client(settings=settings) as client:
        yield client


def test_an_index_that_is_behind_damaged_or_of_another_job_is_not_used(job, client, monkeypatch, tmp_path):
    monkeypatch.setattr(catalog, "INDEX_WAIT_SECONDS", 0.0)
    job.start()
    job.write("s", "a = 1")
    job.catch_up()
    shutil.copytree(job.index, old := tmp_path / "old")
    job.write("s", "a = 2")
    job.catch_up()
    shutil.copytree(job.index, damaged := tmp_path / "damaged")
    for file in damaged.rglob("*.seg"):
        file.write_bytes(b"")
    shutil.copytree(job.index, foreign := tmp_path / "foreign")
    IndexWriter(foreign).publish([], ["s"], {})
    write_label(foreign, "another job's state")
    for folder in (old, damaged, foreign):
        with tocsin.Client(
            settings=replace(job.settings, job=replace(job.settings.job, index_dir=str(folder)))
        ) as other:
            assert other.get("s") == client.get("s") == tocsin.Subscription("s", "a = 2")


def test_pages_follow_the_ids_and_the_labels(job, looking_up):
    client = looking_up
    job.fixed["kafka.client.message.max.bytes"] = 4000
    filters = {f"s{n:02}": f"a = {n}" for n in range(20)} | {"s06": f"a = '{'x' * 5000}'"}  # too large for the state

    def subscribe(id_):
        return client.subscribe(id_, filters[id_], labels={"third": str(int(id_[1:]) % 3), "all": "yes"})

    with ThreadPoolExecutor(4) as pool:
        receipts = list(pool.map(subscribe, filters))
    for id_, receipt in zip(filters, receipts, strict=True):
        assert job.records(job.source, receipt.partition, receipt.offset, receipt.offset + 1)[0].key() == id_.encode()
    job.write("rejected", "a =")
    client.unsubscribe("s03")
    job.start()
    job.catch_up()
    del filters["s03"]
    assert [(one.id, one.filter) for one in client.subscriptions(limit=None)] == list(filters.items())
    labels = {"third": "0", "all": "yes"}
    assert [one.id for one in client.subscriptions(limit=3, labels=labels)] == ["s00", "s06", "s09"]
    assert [one.id for one in client.subscriptions(after="s09", labels=labels)] == ["s12", "s15", "s18"]
    for absent in ({"third": "3"}, {"hird": "0"}, {"third": "\udcff"}, {"third": "0", "all": "no"}):
        assert client.subscriptions(labels=absent) == []
    assert [one.id for one in client.subscriptions(prefix="s1", after="s12", labels=labels)] == ["s15", "s18"]
    assert [one.id for one in client.subscriptions(prefix="s1", limit=2)] == ["s10", "s11"]
    assert client.get("rejected") is None
    client.subscribe("s00", "a = 0", labels={"third": "3"})
    client.subscribe("s01", "a = 1", labels=labels)
    client.unsubscribe("s09")
    job.catch_up()
    assert [one.id for one in client.subscriptions(limit=3, labels=labels)] == ["s01", "s06", "s12"]


def test_without_the_state_topic_only_lookups_fail(job, client, while_indexing, monkeypatch):
    monkeypatch.setattr(state_loading, "Changelog", LettersOnly)  # the job's state topic stays behind
    job.start(**{"topics.state": f"{job.source}.unknown-to-the-client", "limits.leaves": 2})
    while_indexing(client.subscribe, "old", "a = 1", wait=True)
    with pytest.raises(tocsin.ValidationError, match="the job rejected"):
        while_indexing(client.subscribe, "long", LONG, wait=True)
    with pytest.raises(tocsin.TocsinError, match=r"does not exist, or is hidden.*tocsin index export"):
        client.get("old")
    no_index = msgspec.structs.replace(job.settings.job, index_dir=str(job.folder / "elsewhere"))
    remote = msgspec.structs.replace(job.settings, job=no_index)
    with tocsin.Client(settings=remote) as other, pytest.raises(tocsin.TocsinError, match="is behind"):
        other.subscriptions()
    while_indexing(client.replace, {"new": "a = 2"}, wait=True)
    assert job.filters() == {"new": "a = 2"}


def test_events_are_published_up_to_the_first_invalid_one(job, client):
    receipt = client.publish({"n": np.int64(0)}, key="k")
    (record,) = job.records(receipt.topic, receipt.partition)
    assert (record.key(), record.value()) == (b"k", b'{"n":0}')
    assert client.publish_many(['{"n": 1}', b'{"n": 2}']) == 2
    with pytest.raises(tocsin.ValidationError, match="event 1: "):
        client.publish_many([{"n": 3}, "nonsense", {"n": 4}])
    values = [json.loads(record.value())["n"] for p in (0, 1) for record in job.records(receipt.topic, p)]
    assert sorted(values) == [0, 1, 2, 3]


def test_many_events_can_have_keys(job, client):
    assert client.publish_many(({"n": n} for n in range(3)), keys=iter(["a", None, b"c"])) == 3
    records = [record for partition in (0, 1) for record in job.records(job.topics.events, partition)]
    assert {json.loads(record.value())["n"]: record.key() for record in records} == {0: b"a", 1: None, 2: b"c"}
    with pytest.raises(ValueError, match="shorter"):
        client.publish_many([{"n": 0}], keys=[])


@pytest.mark.parametrize("size", [2**20, 2**20 - 30], ids=["for the producer", "for the broker"])
def test_an_event_that_is_too_large_for_kafka_is_a_bad_record(job, client, size):
    text = base64.b64encode(random.Random(0).randbytes(size)).decode()  # compression cannot shorten it
    large = f'{{"a":"{text[: size - 8]}"}}'
    with pytest.raises(tocsin.ValidationError, match=r"event 1: .*message\.max\.bytes in kafka\.client") as caught:
        client.publish_many(['{"n":0}', large])
    assert caught.value.code == "event.record_too_large"

    options = [f"--set=kafka.bootstrap_servers={job.bootstrap}", f"--set=topics.events={job.topics.events}"]
    lines = f'{{"n":1}}\n{large}\n{{"n":2}}\n'
    stopped = in_process("publish", "-", *options, stdin=lines)
    assert (stopped.exit_code, "line 2 " in stopped.stderr, "message.max.bytes" in stopped.stderr) == (1, True, True)
    skipped = in_process("publish", "-", "--skip-bad", *options, stdin=lines)
    assert (skipped.exit_code, "line 2 skipped" in skipped.stderr) == (0, True)
    values = [json.loads(record.value())["n"] for p in (0, 1) for record in job.records(job.topics.events, p)]
    assert sorted(values) == [0, 1, 1, 2]


def test_notifications_of_an_id_follow_new_partitions_and_its_own_topic(job, monkeypatch):
    def notify(topic, partition, id_="s"):
        event = {"topic": topic, "partition": partition, "offset": 0, "key": None, "time": None}
        value = {"subscription": id_, "score": 1.0, "rank": 1, "event": event, "labels": {}}
        wait_for(lambda: partition in job.producer.list_topics(topic, 30).topics[topic].partitions, 30)
        job.producer.produce(topic, json.dumps(value), partition=partition)
        assert job.producer.flush(30) == 0
        return topic, partition

    def receive(stream):
        event = next(stream).event
        return event.topic, event.partition

    monkeypatch.setattr(topic_watch, "INTERVAL_SECONDS", 0.05)
    monkeypatch.setattr(topic_watch, "OUTAGE_SECONDS", 1)
    default, own, later = job.topics.notifications, f"{job.source}.own", f"{job.source}.later"
    job.configure(**{"topics.outputs": own})
    ensure_topics(job.settings)
    notify(own, 0)
    job.configure(**{"topics.outputs": f"{own},{later}"})
    with tocsin.Client(settings=job.settings) as client, client.notifications("s", timeout=60) as stream:
        notify(own, 1, "other")
        assert notify(own, 1) == receive(stream)
        admin = AdminClient({"bootstrap.servers": job.bootstrap})
        admin.create_partitions([NewPartitions(default, 3)])[default].result(30)
        assert notify(default, 2) == receive(stream)
        ensure_topics(job.settings)
        assert notify(later, 0) == receive(stream)
        job.delete_topic(default)
        with pytest.raises(tocsin.TocsinError, match="the topic was deleted"):
            next(stream)


def test_a_group_resumes_after_the_matches_that_it_has_handled(job, client):
    def notify(id_):
        event = {"topic": "e", "partition": 0, "offset": 0, "key": None, "time": None}
        value = {"subscription": id_, "score": 1.0, "rank": 1, "event": event, "labels": {}}
        job.producer.produce(job.topics.notifications, json.dumps(value), partition=0)
        assert job.producer.flush(30) == 0

    group = f"{job.source}.application"
    notify("first")
    with client.notifications(group=group, timeout=60) as failed:
        assert next(failed).subscription == "first"
    with client.notifications(group=group, timeout=60) as restarted:
        assert next(restarted).subscription == "first"
        assert restarted.poll(0.01) == []
    for id_ in ("second", "third", "fourth"):
        notify(id_)
    job.producer.produce(job.topics.notifications, b"\x00junk", partition=0)
    notify("fifth")
    with client.notifications(group=group, timeout=60) as restarted:
        assert [next(restarted).subscription for _ in range(2)] == ["second", "third"]
    with client.notifications(group=group, timeout=60) as restarted:  # each record counts, not only a whole fetch
        assert [next(restarted).subscription for _ in range(3)] == ["third", "fourth", "fifth"]
    with pytest.raises(ValueError, match="name of a consumer group"):
        client.notifications(group="")


def test_notifications_are_single_matches_from_the_time_of_the_call(job, client):
    def notify(*ids):
        event = {"topic": "e", "partition": 0, "offset": 0, "key": None, "time": None}
        matches = [{"subscription": id_, "score": 1.0, "labels": {}} for id_ in ids]
        for value in ("foreign", None, json.dumps({"event": event, "matches": matches})):
            job.producer.produce(job.topics.notifications, value, partition=0)
        assert job.producer.flush(30) == 0

    notify("old")
    with client.notifications(timeout=60) as new:
        assert new.poll(0.05) == []
        notify("a", "b")
        assert [(one.subscription, one.rank) for one in (next(new), *new.poll(60))] == [("a", 1), ("b", 2)]
    with client.notifications("old", from_beginning=True, timeout=0.2) as old:
        assert [one.subscription for one in old.poll(60)] == ["old"]
        assert list(old) == []
    with pytest.raises(tocsin.TocsinError, match="the topic misspelt does not exist"):
        client.notifications(topic="misspelt")


def test_the_commands_set_headers_and_times_and_listen_to_one_tenant(job):
    options = [f"--set=kafka.bootstrap_servers={job.bootstrap}", f"--set=topics.events={job.topics.events}"]
    given = ["--header", "h=1", "--header", "h=2", "--timestamp", "2026-05-01T08:00:00Z"]
    assert in_process("publish", "-", *given, *options, stdin="{}").exit_code == 0
    (record,) = [record for partition in (0, 1) for record in job.records(job.topics.events, partition)]
    assert (record.headers(), record.timestamp()[1]) == ([("h", b"1"), ("h", b"2")], 1_777_622_400_000)
    assert in_process("publish", "-", "--header", "h", *options, stdin="{}").exit_code == 2
    future = in_process("publish", "-", "--timestamp", "2999-01-01", *options, stdin="{}")
    assert (future.exit_code, "message.timestamp.after.max.ms" in future.stderr) == (1, True)

    event = {"topic": "e", "partition": 0, "offset": 0, "key": None, "time": None}
    a, b = ({"subscription": f"{name}/s", "score": 1.0, "labels": {"tenant": name}} for name in "ab")
    for matches in ([b], [b, a]):
        job.producer.produce(job.topics.notifications, json.dumps({"event": event, "matches": matches}), partition=0)
    assert job.producer.flush(30) == 0
    options += [f"--set=topics.notifications={job.topics.notifications}", "--from-beginning", "--count=1"]
    listened = console.tocsin("listen", "--label=tenant=a", "--prefix=a/", *options)
    assert json.loads(listened.stdout) == {"event": event, "matches": [a]}


def test_an_application_can_start_before_its_job_and_is_warned(broker):
    with tocsin.Client(settings=settings_of_its_own(broker)) as client:
        with pytest.warns(UserWarning, match="no job named"):
            assert client.dead_letters() == []
        for id_ in "ab":  # first without the topics, and then with a record that no job has read
            for lookup in (partial(client.get, id_), client.subscriptions, client.firing):
                with pytest.warns(UserWarning, match="no job named .* or start the job"):
                    assert not lookup()
            with pytest.warns(UserWarning, match="no job named"), pytest.raises(tocsin.NotFoundError):
                client.pause(id_)
            client.subscribe(id_, "a = 1")


def test_a_wrong_job_name_or_topic_does_not_look_like_an_empty_job(job, client):
    def client_with(table, **fields):
        changed = replace(getattr(job.settings, table), **fields)
        return tocsin.Client(settings=replace(job.settings, **{table: changed}))

    job.start()
    with warnings.catch_warnings(action="error", category=UserWarning):
        assert (client.subscriptions(), client.firing()) == ([], [])
    for wrong, message in (
        (client_with("job", name="typo"), f"no job named typo .* these names have: {job.settings.job.name};"),
        (client_with("topics", subscriptions="typo"), f"has read typo, but one has read {job.source};"),
    ):
        with wrong:
            for call in (wrong.subscriptions, wrong.firing, partial(wrong.get, "s"), partial(wrong.pause, "other")):
                with pytest.raises(tocsin.TocsinError, match=message):
                    call()
    with client_with("topics", notifications="typo", dead_letters="typo2") as wrong:
        for call in (wrong.notifications, wrong.dead_letters):
            with pytest.raises(tocsin.TocsinError, match=r"does not exist .* correct topics\."):
                call()
