"""Tasks forward records and find the unmatched ones as the oracle does, with any number of shards."""

import json
from collections import defaultdict
from datetime import timedelta

import msgspec
import pytest

from tests.support.schemas.avro_records import encode_event_avro
from tests.support.stream.forwarding_tasks import (
    BODIES,
    FORWARD,
    RECORDS,
    VARIANTS,
    publish,
    run,
    settings_with,
    task_for,
)
from tests.support.stream.routing import Record, expected_copies, subscriptions, to_batch
from tests.support.stream.worker_records import absorb_task, records
from tocsin.index.tools.ratify import BlockResult, nth_address
from tocsin.index.updates.writer import IndexWriter
from tocsin.schemas.errors import TocsinError, ValidationError
from tocsin.schemas.functions.instants import EPOCH
from tocsin.schemas.records import DeadLetter, Event
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.kafka.acls import required_acls
from tocsin.stream.records.routing_rules import RoutingRules
from tocsin.stream.state.startup.body_check import check_no_body_is_read
from tocsin.stream.tasks import rows
from tocsin.stream.tasks.original_records import decode_original, split_forwarded
from tocsin.stream.tasks.rows import Kind
from tocsin.stream.tasks.transaction_parts import rows_of
from tocsin.stream.workers.indexer import index_records
from tocsin.stream.workers.matcher import decode_block, index_reader
from tocsin.stream.workers.ratifier import Answered
from tocsin.stream.workers.tombstones import match_tombstones
from tocsin.testing import MemoryClient

pytestmark = pytest.mark.core


@pytest.fixture(scope="module")
def indexes(tmp_path_factory):
    return {
        (shards, reads_bodies): publish(tmp_path_factory.mktemp("index"), bodies, shards)
        for shards in (1, 3)
        for reads_bodies, bodies in ((True, BODIES), (False, subscriptions(reads_bodies=False)))
    }


def copies(output):
    """Return the records by topic, and check that each lies between the right commit boundaries."""
    found, committed, pending = defaultdict(list), 0, []
    for kind, key, value in (row for batch in output for row in rows_of(batch)):
        if kind == Kind.COMMIT_BOUNDARY:
            (boundary,) = msgspec.msgpack.decode(value).values()
            assert all(committed <= offset < boundary for offset in pending)
            committed, pending = boundary, []
        elif kind in (Kind.FORWARDED, Kind.UNMATCHED):
            topic, ids, original = split_forwarded(value) if kind == Kind.FORWARDED else ("rest", None, None)
            value, headers, millis, _, _, offset = original or decode_original(value)
            added = () if ids is None else (("ids", ids),)
            found[topic or "tocsin.notifications"].append(Record(key, value, (*(headers or ()), *added), millis))
            pending.append(offset)
    assert not pending
    return dict(found)


def in_ci(cases, *chosen):
    """Mark all but the chosen cases as exhaustive."""
    return [pytest.param(case, marks=() if n in chosen else pytest.mark.exhaustive) for n, case in enumerate(cases)]


@pytest.mark.parametrize("shards", [1, 3])
@pytest.mark.parametrize("overrides", in_ci(VARIANTS, 2, 4, 5), ids=" ".join)
def test_each_topic_gets_the_records_that_the_oracle_names(indexes, overrides, shards):
    settings = settings_with(*overrides)
    reads_bodies = settings.events.format == "json"
    wanted = expected_copies(settings, BODIES if reads_bodies else subscriptions(reads_bodies=False), RECORDS)
    assert len(wanted) >= (4 if settings.job.forwards else 1)
    task = task_for(settings, indexes[shards, reads_bodies], shards)
    for output in (
        run(task, to_batch(RECORDS, as_json=True)),
        run(task_for(settings, task.index, shards, matches_at_once=20), to_batch(RECORDS)),
    ):
        assert copies(output) == wanted
        counts = rows.total_counts(output)
        assert counts.unmatched == len(wanted["rest"])
        assert counts.dead_letters == reads_bodies * sum(one.value in (b"", b"<a/>") for one in RECORDS)


@pytest.mark.parametrize("overrides", in_ci(VARIANTS, 2, 5), ids=" ".join)
def test_the_memory_client_agrees_with_the_oracle(overrides):
    settings = settings_with(*overrides)
    bodies = BODIES if settings.events.format == "json" else subscriptions(reads_bodies=False)
    given = {"topics.outputs": "tenant.*", "topics.unmatched": "rest"} | dict(one.split("=") for one in overrides)
    client = MemoryClient(settings=given | ({"topics.alert_notifications": "alerts"} if settings.job.forwards else {}))
    for id_, body in bodies.items():
        client.subscribe(id_, body)
    sent = [one for one in RECORDS[:120] if one.value not in (b"", b"<a/>") and (one.value or settings.job.forwards)]
    for one in sent:
        client.publish(
            one.value, key=one.key, headers=one.headers, timestamp=EPOCH + timedelta(milliseconds=one.millis)
        )
    wanted = expected_copies(settings, bodies, sent)
    assert {topic: client.records(topic) for topic in wanted} == wanted


@pytest.mark.parametrize("shards", [1, 3])
def test_unmatched_events_are_counted_without_a_topic_for_them(indexes, shards):
    wanted = expected_copies(settings_with(FORWARD), BODIES, RECORDS)
    task = msgspec.structs.replace(
        task_for(settings_with(FORWARD), indexes[shards, True], shards), keeps_unmatched=False
    )
    output = run(task, to_batch(RECORDS))
    assert rows.total_counts(output).unmatched == len(wanted.pop("rest"))
    assert copies(output) == wanted


def test_a_tombstone_matches_no_subscription_that_reads_the_body(indexes):
    tombstones = [Record(b"k2", None), Record(b"k7", None), Record(b"k7", None, (("ce_specversion", b"1.0"),))]
    output = run(task_for(settings_with(FORWARD, "job.top=1"), indexes[1, True]), to_batch(tombstones))
    assert copies(output) == {"tenant.a": tombstones[:1], "rest": tombstones[1:]}


def test_a_tombstone_with_an_invalid_timestamp_stays_one_in_its_dead_letter(indexes):
    output = run(task_for(settings_with(FORWARD), indexes[1, True]), to_batch([Record(b"k2", None, (), 10**16)]))
    (letter,) = (msgspec.msgpack.decode(one, type=DeadLetter) for one in rows.values_of(output, Kind.DEAD_LETTER))
    assert (letter.reason, letter.value, copies(output)) == ("event.time", None, {})


def test_ratification_accepts_the_result_of_a_tombstone_and_no_other(indexes):
    task, batch = task_for(settings_with(FORWARD), indexes[1, True]), to_batch([Record(b"k2", None)])
    snapshot = index_reader(task.index).at(1)
    decoded, plain = decode_block(task, snapshot, batch, tombstones=True), snapshot.without_policies

    def differences(found):
        result = Answered(batch, decoded.rows, BlockResult(snapshot, found, None)).event_result(task, 0)
        return {one.id for n in range(len(BODIES)) if (one := result.compare(nth_address(snapshot, n)))}

    assert differences(match_tombstones(plain, decoded.block)) == set()
    assert differences(plain.match(decoded.block)) == {"negation", "either", "scoped"}


@pytest.mark.parametrize(
    ("format_", "values"),
    [
        ("json", [b'{"n":2,"$top":50}', b'{"n":2,"$weights":{"n":99}}', b'{"n":2,"\\u0024top":"x","$weights":[]}']),
        (
            "avro",
            [encode_event_avro(Event({"n": (2,)}, {"n": (weight,)}, top)) for weight, top in ((99.0, 50), (1e99, 0))],
        ),
    ],
)
def test_ignored_ranking_fields_change_no_route_even_if_they_are_invalid(indexes, format_, values):
    sent = [Record(b"k7", value) for value in values]
    task = task_for(settings_with(FORWARD, "job.top=1", f"events.format={format_}"), indexes[1, True])
    assert copies(run(task, to_batch(sent))) == {"tenant.b": sent}
    assert copies(run(task, to_batch(sent[:1]))) == {"tenant.b": sent[:1]}


def rejections(tmp_path, settings, *bodies):
    task = absorb_task(tmp_path, output_topics=settings.permitted_topics, routing=RoutingRules.of(settings))
    found = list(index_records(task, iter([records(*((b"%d" % n, body) for n, body in enumerate(bodies)))])))
    letters = (msgspec.msgpack.decode(one, type=DeadLetter) for one in rows.values_of(found, Kind.DEAD_LETTER))
    reasons = {letter.offset: letter.reason for letter in letters}
    return [reasons.get(offset) for offset in range(len(bodies))]


def test_alerts_and_forwarded_records_share_no_topic(tmp_path):
    plain, alert = {"filter": "a = 1"}, {"filter": "a = 1", "alert": {"cooldown": "1h"}}
    accepted = plain, plain | {"topic": "tenant.a"}, alert, alert | {"topic": "alerts"}
    mixed = plain | {"topic": "alerts"}, alert | {"topic": "tenant.a"}, alert | {"topic": "tocsin.notifications"}
    assert rejections(tmp_path, settings_with(FORWARD), *accepted, *mixed) == [None] * 4 + ["topic.mixed"] * 3
    assert rejections(tmp_path, load_settings(None, [FORWARD], {}), plain, alert) == [None, "topic.mixed"]


READERS = [
    *({"filter": text} for text in ("a != 1", "* = 'x'", "a.* = 'x'", '"$key" = field(a)', "count(a) > 1")),
    *({"filter": text} for text in ('at least 1 of ("$key" exists, a exists)', "a is null", "lower(a) = 'x'")),
    {"expression": {"op": "geo_distance", "attribute": "p", "lat": 1, "lon": 1, "meters": 5}},
    {"expression": {"op": "element", "attribute": "a", "where": {"op": "exists", "attribute": "$key"}}},
    {"filter": "\"$key\" = 'k' and * contains 'x'"},
    {"filter": '"$key" exists', "scope": "tenant = 'a'"},
    {"filter": "a = 1", "paused": True},
    {"filter": '"$key" exists', "alert": {"per": "card", "cooldown": "1h"}},
    {"filter": '"$key" exists', "alert": {"per": "$key", "sum": "amount", "over": 5, "within": "1h"}},
    {"filter": '"$key" exists', "alert": {"on_change": True, "until": "a = 1"}},
]
OTHERS = [
    {"filter": "lower(\"$key\") = 'k' or \"$topic\" != 'a'", "not_before": "2020-01-01T00:00:00Z"},
    {"filter": 'to_number("$headers.try") > 3', "alert": {"per": "$key", "cooldown": "1h"}},
]


def test_a_subscription_on_an_undecoded_body_is_rejected(tmp_path):
    found = rejections(tmp_path, settings_with("events.format=bytes"), *READERS, *OTHERS)
    assert found == ["subscription.reads_body"] * len(READERS) + [None] * len(OTHERS)
    with pytest.raises(ValidationError, match="'a' is in the body"):
        MemoryClient(settings={"events.format": "bytes"}).subscribe("s", "a = 1", wait=True)


@pytest.mark.parametrize("reader", in_ci(READERS, 0, 10, 13), ids=json.dumps)
def test_a_stored_subscription_on_the_body_keeps_the_job_from_starting_until_it_is_removed(tmp_path, reader):
    check_no_body_is_read(str(tmp_path), "block")
    publish(tmp_path, {"reader": reader} | {f"other{n}": body for n, body in enumerate(OTHERS)})
    with pytest.raises(TocsinError, match="these subscriptions read it: 'reader'; update or remove"):
        check_no_body_is_read(str(tmp_path), "block")
    IndexWriter(tmp_path).publish([], ["reader"], {0: 2})
    check_no_body_is_read(str(tmp_path), "block")


def test_a_prefix_admits_none_of_the_jobs_own_topics(tmp_path):
    settings = load_settings(None, ["topics.outputs=t*,_*,listed", "topics.unmatched=tocsin.rest"], {})
    own = [f"tocsin.{name}" for name in ("events", "subscriptions", "dead-letters", "rest")]
    own += [f"tocsin.subscriptions.{name}" for name in ("state-tocsin", "alerts-tocsin", "state-other")]
    names = ["tenant", "listed", "listed2", "__consumer_offsets", *own]
    found = rejections(tmp_path, settings, *({"filter": "a = 1", "topic": name} for name in names))
    assert found == [None, None] + ["topic.not_permitted"] * (len(names) - 2)
    written = [topic for topic, right in required_acls(settings).items() if right == "Write"]
    assert written == ["tocsin.notifications", "listed", "tocsin.rest", "tocsin.dead-letters"]


@pytest.mark.parametrize(
    ("overrides", "message"),
    [
        (["topics.outputs=*"], "beginnings of names followed by"),
        (["topics.outputs=a*b"], "beginnings of names followed by"),
        (["topics.unmatched=tocsin.events"], "must have different names"),
        (["topics.unmatched=a", "topics.outputs=a"], "must have different names"),
        ([FORWARD, "topics.alert_notifications=tocsin.notifications"], "must have different names"),
        ([FORWARD, "topics.alert_notifications=a", "topics.outputs=a"], "must have different names"),
        (["topics.alert_notifications=a"], 'requires job.emit = "forward"'),
        (["notifications.ids_header=ids"], 'requires job.emit = "forward"'),
        (["events.format=bytes", "job.include_event=true"], "cannot put a body into a notification"),
    ],
)
def test_settings_that_cannot_route_are_rejected(overrides, message):
    with pytest.raises(TocsinError, match=message):
        load_settings(None, overrides, {})


def test_a_client_reads_only_the_alerts_of_a_job_that_forwards():
    client = MemoryClient(settings={"job.emit": "forward", "topics.alert_notifications": "alerts"})
    client.subscribe("plain", "a = 1")
    client.subscribe("alert", {"filter": "a = 1", "alert": {"cooldown": "1h"}})
    client.publish({"a": 1})
    assert [one.subscription for one in client.notifications(from_beginning=True, timeout=0)] == ["alert"]
    for reader, topic in ((client, "tocsin.notifications"), (MemoryClient(settings={"job.emit": "forward"}), None)):
        with pytest.raises(TocsinError, match="holds original records"):
            reader.notifications(topic=topic)


def test_a_clients_filter_covers_the_topics_of_a_prefix():
    client = MemoryClient(settings={"topics.outputs": "tenant.*"})
    client.subscribe("s", "a = 1", topic="tenant.a")
    client.publish({"a": 1})
    assert len(list(client.notifications("s", from_beginning=True, timeout=0))) == 1
