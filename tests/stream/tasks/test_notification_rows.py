"""Columnar encoding gives the records of the per-record encoder, for any format, topic and number of shards."""

import random
from collections import Counter, defaultdict
from itertools import groupby

import msgspec
import pyarrow as pa
import pytest

from tests.support.stream.notification_encoder import notification_encoder
from tests.support.stream.worker_records import RECORDS
from tests.support.stream.worker_tasks import index_entries, run_tasks
from tocsin.index.events.event_block import EventBlock
from tocsin.index.updates.writer import IndexWriter
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.stream.kafka.dead_letter_record import record_bytes
from tocsin.stream.monitoring.counts.segment_counts import SegmentCounts
from tocsin.stream.records.decoding import Decoding
from tocsin.stream.records.encoding import Encoding
from tocsin.stream.tasks import pieces, rows, spool
from tocsin.stream.tasks.match_task import MatchTask
from tocsin.stream.tasks.tally import MatchTally, decode_tally
from tocsin.stream.workers import notifications
from tocsin.stream.workers.event_formats.text import json_body
from tocsin.stream.workers.matcher import index_reader

ALPHABET = 'ab,"\\/\n\0\x1f\x7f é\u2028😀{}'
TOPICS = ("default", "alerts", "billing", "x" * 249)
PRIORITIES = (0, 1, -1, 0.1, 2**-20, -(2**-19), 1e-4, 2**20, 123456.789)
KEYS = (None, b"", b"plain", b"\xff\x00", b"\xed\xa0\x80", b"k" * 200, b'{"id": 1}')
MILLIS = (-1, 0, -2, 999, 1_700_000_000_123, -12_219_292_800_000, 253_402_300_799_999)


def text(rng, longest):
    return "".join(rng.choices(ALPHABET, k=rng.randrange(longest)))


def subscription(rng, topics):
    return {
        "filter": f"a >= {rng.randrange(10)}",
        "priority": rng.choice(PRIORITIES),
        "labels": {text(rng, 3): text(rng, 90) for _ in range(rng.choice((0, 0, 1, 3)))},
        "topic": rng.choice((None, *topics)),
    }


@pytest.fixture(scope="module", params=[(), TOPICS], ids=["one topic", "named topics"])
def tasks(request, tmp_path_factory):
    """Tasks for the same subscriptions in one shard and in three. The first segment of each names no topic."""
    rng = random.Random(7)
    loads = [
        [(f"{load}-{n}{text(rng, 4)}".encode(), subscription(rng, topics)) for n in range(60)]
        for load, topics in enumerate([(), request.param, request.param])
    ]
    found = []
    for shards in (1, 3):
        root = tmp_path_factory.mktemp("index")
        for number, load in enumerate(loads, 1):
            segments = [part.segment for part in index_entries(root, load, shards, output_topics=TOPICS)]
            version = IndexWriter(root, shards=shards).publish(segments, [], {0: number})
        plan = spool.SpoolPlan(str(root / "spool"), 1 << 30)
        found.append(MatchTask(str(root), version, "events", Decoding(), 0, "match", False, plan, shards=shards))
    return found


def events(rng, count):
    offset, table = rng.choice((0, 60, 2**62)), []
    names = (*RECORDS.names, "headers")
    for _ in range(count):
        offset += rng.choice((1, 1, 1000))
        event = {"a": rng.randrange(-2, 11), "note": text(rng, 80)} | rng.choice(({}, {}, {"$top": 2}))
        value = msgspec.json.format(msgspec.json.encode(event), indent=rng.choice((-1, 1)))
        key = rng.choice((*KEYS, text(rng, 9).encode()))
        headers = [{"key": rng.choice(("trace", "other")), "value": rng.choice(KEYS)} for _ in range(rng.randrange(3))]
        table.append(dict(zip(names, (key, value, 70, offset, rng.choice(MILLIS), headers), strict=True)))
    header = pa.struct([("key", pa.string()), ("value", pa.binary())])
    return pa.RecordBatch.from_pylist(table, schema=RECORDS.append(pa.field("headers", pa.list_(header))))


def kafka_records(answers):
    """Return the topic, key, headers and value of each notification."""
    found = []
    for batch in spool.expand(iter(answers)):
        for kind, key, value in zip(*(column.to_pylist() for column in batch.columns), strict=True):
            if kind == rows.Kind.NOTIFICATION:
                found.append(("", key, [], value))
            elif kind == rows.Kind.NOTIFICATION_WITH_HEADERS:
                found.append(("", key, *rows.split_headers(value)))
            elif kind == rows.Kind.NOTIFICATION_WITH_TOPIC:
                topic, headers, value = rows.split_topic(value)
                found.append((topic, key, headers, value))
    return found


def reference(task, batch):
    """Return the records of the per-record encoder, and the matches by id."""

    def encoder(topic):
        encoding = msgspec.structs.replace(task.encoding, subject=f"{topic or 'default'}-value")
        return notification_encoder(encoding, task.emit)

    snapshot, table = index_reader(task.index).at(task.version), batch.to_pylist()
    decoded = [decode_event(record["value"], None) for record in table]
    found = snapshot.match(EventBlock.from_events(decoded, task.top))
    ids, expected = snapshot.ids(found), []
    matches = zip(found.event.tolist(), ids, found.score.tolist(), snapshot.labels(found), strict=True)
    topics = {id_: (snapshot.get(id_.decode()).topic or "").replace("default", "") for id_ in set(ids)}
    for event, of_event in groupby(matches, lambda match: match[0]):
        key, value, partition, offset, millis, given = table[event].values()
        headers = [(h["key"], h["value"]) for h in given if h["key"] in task.encoding.headers]
        ref = encoder("").reference(task.topic, partition, offset, key, millis)
        body = msgspec.Raw(json_body(value)) if task.include_event else None
        by_topic = defaultdict(list)
        for rank, (_, id_, score, labels) in enumerate(of_event, 1):
            if task.emit == "match":
                expected.append(
                    (topics[id_], id_, headers, encoder(topics[id_]).match(id_, score, rank, ref, labels, body))
                )
            else:
                by_topic[topics[id_]].append((id_, score, labels))
        expected += [(t, key, headers, encoder(t).event(ref, by_topic[t], body)) for t in sorted(by_topic)]
    return expected, Counter(ids)


@pytest.mark.parametrize("emit", ["match", "event"])
@pytest.mark.parametrize("format_", ["json", "avro", "avro_registry"])
def test_records_equal_those_of_the_per_record_encoder(tasks, format_, emit, monkeypatch):
    for seed in range(8):
        rng = random.Random(f"{format_} {emit} {seed}")
        headers = ("trace",) if seed & 1 else ()
        encoding = Encoding(format_, headers, "default-value", (("url", "mock://rows"),), "default", TOPICS[1:])
        changes = {"emit": emit, "encoding": encoding, "include_event": bool(seed & 2), "top": rng.choice((0, 1, 10))}
        monkeypatch.setattr(pieces, "BYTES_AT_ONCE", 20_000 if seed & 4 else 8_000_000)
        monkeypatch.setattr(notifications, "FIELD_BYTES_AT_ONCE", rng.choice((5_000, 16_000_000)))
        batch = events(rng, rng.choice((2, 25))).slice(1)
        expected, counts = reference(msgspec.structs.replace(tasks[0], **changes), batch)
        for task in tasks:
            answers = run_tasks(msgspec.structs.replace(task, **changes), [batch], at_once=rng.choice((70, 10_000)))
            assert kafka_records(answers) == expected
            tally, segments = MatchTally(), SegmentCounts()
            for decoded in map(decode_tally, rows.values_of(answers, rows.Kind.MATCH_COUNTS)):
                if task.shards == 1:
                    segments.add([decoded], 0)
                else:
                    tally.add_decoded(decoded, 0)
            assert segments.add_to(tally, task.index, 1_000) == []
            ids, matches, _ = tally.take() or ([], [], [])
            assert dict(zip(ids, matches, strict=True)) == counts


@pytest.mark.parametrize("format_", ["json", "avro"])
def test_a_record_beyond_the_limit_is_cut_but_stays_too_large(tasks, format_):
    batch, limit = events(random.Random(3), 25), 1_500
    for task in tasks:
        whole, cut = (
            kafka_records(run_tasks(msgspec.structs.replace(task, emit="event", encoding=encoding), [batch]))
            for encoding in (Encoding(format_), Encoding(format_, max_bytes=limit))
        )
        assert [record[:3] for record in cut] == [record[:3] for record in whole]
        changed = [value for (*_, value), (*_, full) in zip(cut, whole, strict=True) if value != full]
        assert 0 < len(changed) < len(whole)
        assert all(record_bytes(limit) < len(value) < limit + 1_000 for value in changed)
