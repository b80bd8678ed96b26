"""Builds and runs matching tasks that ratify their answers, without Spark."""

import msgspec

from tests.support.stream.worker_records import CLOUD, batch_of
from tests.support.stream.worker_tasks import index_entries, run_tasks
from tocsin.index.updates.writer import IndexWriter
from tocsin.stream.records.decoding import Decoding
from tocsin.stream.tasks import rows
from tocsin.stream.tasks.match_task import MatchTask
from tocsin.stream.tasks.rows import Kind
from tocsin.stream.tasks.spool import SpoolPlan
from tocsin.stream.tasks.transaction_parts import rows_of

FIRST = {f"s{n:02}": {"filter": f"a in ({n % 3}^0.5, {3 + n % 4})", "labels": {"g": str(n % 2)}} for n in range(20)} | {
    "key": {"filter": "`$key` starts with 'k1'"},
    "header": {"filter": "`$headers.tenant` = 'a' or `$headers.ce_type` = 'sold'"},
    "anywhere": {"filter": "* = 'a'"},
    "early": {"filter": "a exists", "not_after": "2023-11-14T22:13:20.010Z"},
    "late": {"filter": "a exists", "not_before": "2023-11-14T22:13:20.010Z", "priority": 2},
    "cooldown": {"filter": "a = 1", "alert": {"per": ["host"], "cooldown": "1m"}},
    "change": {"filter": "a = 1", "alert": {"per": ["host"], "on_change": True}},
    "distinct": {"filter": "a = 1", "alert": {"count": 2, "within": "1m", "distinct": "host"}},
}
LATER = {"s00": None, "s01": {"filter": "a = 2"}, "s02": FIRST["cooldown"], "cooldown": FIRST["change"]}

BODIES = [{"a": [n % 7, n % 3], "host": "h" if n % 2 else None} for n in range(20)]
OTHERS = [
    (None, b"invalid", []),
    (None, None, []),
    (b"\xff", {"a": [0, 1, 2], "$top": 1, "$weights": {"a": {"2": 0.25}}, "$key": "k1"}, []),
    (None, {"a": 1, "$top": 100, "b": "a"}, []),
    (None, None, CLOUD),
]
SCHEMA = {
    "type": "record",
    "name": "E",
    "fields": [{"name": "a", "type": {"type": "array", "items": "long"}}, {"name": "host", "type": ["null", "string"]}],
}


def keyed(values):
    return [(b"k%d" % n, value, [("tenant", b"a")] * (n % 2)) for n, value in enumerate(values)]


BATCH, EVENTS = batch_of(*OTHERS, *keyed(BODIES)), len(BODIES) + 3


def task_of(root, shards, *writes):
    writer, version = IndexWriter(root, shards=shards), 0
    for number, bodies in enumerate(writes, 1):
        found = index_entries(root, [(id_.encode(), body) for id_, body in bodies.items()], shards)
        segments = [part.segment for part in found if part.segment is not None]
        version = writer.publish(segments, [id_ for part in found for id_ in part.removed], {0: number})
    spool = SpoolPlan(str(root / "spool"), 1 << 24)
    return MatchTask(str(root), version, "events", Decoding(), 0, "match", False, spool, shards=shards, ratify=True)


def run(task, batch=BATCH, **changes):
    """Return the counts and findings, after checking that the records are those of a task without ratification."""
    task = msgspec.structs.replace(task, **changes)
    checked, plain = run_tasks(task, [batch]), run_tasks(msgspec.structs.replace(task, ratify=False), [batch])

    def output(batches):
        return [row for part in batches for row in rows_of(part) if row[0] not in (Kind.COUNTS, Kind.FINDING)]

    assert output(checked) == output(plain)
    assert rows.total_counts(plain).ratification_ns == 0
    return rows.total_counts(checked), rows.all_findings(checked)
