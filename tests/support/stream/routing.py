"""Subscriptions and records for the tests of routing, and the output that the oracle expects of them."""

import json
import random
from collections import defaultdict
from typing import NamedTuple

import msgspec
import pyarrow as pa

from tests.support.schemas.routing_oracle import Router, without_ranking
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.schemas.errors import ValidationError
from tocsin.stream.queries.reread import SCHEMA
from tocsin.stream.records.decoding import Decoding
from tocsin.stream.records.reference_decoding import decode_record
from tocsin.stream.tasks.match_task import JobRanking


class Record(NamedTuple):
    key: bytes | None
    value: bytes | None
    headers: tuple = ()
    millis: int = 1_700_000_000_000


def subscriptions(prefix="tenant.", reads_bodies=True):
    """Return the bodies by id. Those with the highest priorities read the body, and take no place of a tombstone."""
    found = {
        "by-key": {"filter": "\"$key\" starts with 'k1'", "topic": f"{prefix}a"},
        "by-key-too": {"filter": "\"$key\" in ('k1', 'k2', 'k3')", "topic": f"{prefix}a", "labels": {"g": "1"}},
        "by-header": {"filter": "\"$headers.region\" = 'eu'", "topic": f"{prefix}b", "labels": {"g": "1"}},
        'quo"ted é': {"filter": 'at least 2 of ("$headers.region" exists, "$key" exists, "$headers.x" exists)'},
    }
    if reads_bodies:
        found |= {
            "negation": {"filter": "class != 'secret' and n != 3 and n != 4", "topic": f"{prefix}b", "priority": 9},
            "either": {"filter": "\"$key\" = 'k2' or n = 1", "topic": f"{prefix}c", "priority": 8},
            "scoped": {"filter": '"$key" exists', "scope": "n not exists", "topic": f"{prefix}c", "priority": 7},
            "weighted": {"filter": "n in (1, 2, 5)", "topic": f"{prefix}c"},
            "any-field": {"filter": "* = 'secret'"},
        }
    return found


def draw_records(count, seed=0, millis=1_700_000_000_000):
    """Return events, tombstones and a few invalid records. No two have the same timestamp."""
    draw, records = random.Random(seed), []
    for number in range(count):
        body = {"n": draw.randrange(7), "class": draw.choice(["secret", "open"])}
        body |= draw.choice([{}, {}, {"$top": 1}, {"$top": 50}, {"$top": {"seed": 1}}, {"$weights": {"n": 1000}}])
        value = draw.choice([*[json.dumps(body, indent=draw.choice([None, 1])).encode()] * 6, None, None, b"<a/>", b""])
        headers = [("region", b"eu"), ("region", b"us"), ("x", None), ("é", b"\xff\x00"), ("tocsin.reason", b"")]
        key = draw.choice([None, b"", b"\xff", *(b"k%d" % n for n in range(12))])
        records.append(Record(key, value, tuple(draw.sample(headers, draw.choice([0, 0, 1, 3]))), millis + number))
    return records


def to_batch(records, as_json=False):
    """Return a task's input for partition 0. The streaming query passes the headers as JSON."""
    names = "key", "value", "headers", "millis"
    rows = [dict(zip(names, one, strict=True)) | {"partition": 0, "offset": n} for n, one in enumerate(records)]
    batch = pa.RecordBatch.from_pylist(rows, schema=SCHEMA)
    if not as_json:
        return batch
    listed = ([{"key": k} | ({} if v is None else {"value": v}) for k, v in one.headers] for one in records)
    texts = [msgspec.json.encode(headers).decode() if headers else None for headers in listed]
    return batch.set_column(5, "headers", pa.array(texts, pa.string()))


def expected_copies(settings, bodies, records):
    """Return the records of each topic in order, for one partition of events."""
    parsed = [decode_subscription(id_, json.dumps(body).encode()) for id_, body in bodies.items()]
    topics, job, found = settings.topics, settings.job, defaultdict(list)
    source = topics.event_topics[0]
    for offset, record in enumerate(records):
        is_tombstone = record.value is None
        decoding, value = (Decoding("bytes"), b"") if is_tombstone else (Decoding(settings.events.format), record.value)
        try:
            event, _ = decode_record(decoding, source, record.key, value, record.headers, record.millis)
        except ValidationError:
            continue
        event = without_ranking(event) if settings.ignores_ranking else event
        router = Router(topics.notifications, job.forwards, job.top or None, JobRanking.of(job).at(source, 0, offset))
        for topic, ids in router.destinations(parsed, event, is_tombstone).items() if job.forwards else ():
            header = settings.notifications.ids_header
            added = () if header is None else ((header, msgspec.json.encode(ids)),)
            found[topic].append(record._replace(headers=record.headers + added))
        if topics.unmatched and router.is_unmatched(parsed, event, is_tombstone):
            found[topics.unmatched].append(record)
    return dict(found)


def as_record(message):
    """Return a record that was read from Kafka."""
    return Record(message.key(), message.value(), tuple(message.headers() or ()), message.timestamp()[1])
