"""Builds and runs matching tasks that forward records, without Spark."""

import msgspec
import pyarrow as pa

from tests.support.stream.routing import draw_records, subscriptions
from tests.support.stream.worker_tasks import index_entries
from tocsin.index.segments.shards import Shard
from tocsin.index.updates.writer import IndexWriter
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.state.startup.config_checks import event_decoding, notification_encoding
from tocsin.stream.tasks.match_task import JobRanking, MatchTask
from tocsin.stream.tasks.spool import SpoolPlan
from tocsin.stream.workers.matcher import match_batches
from tocsin.stream.workers.shard_candidates import ORDER, shard_candidates
from tocsin.stream.workers.shard_merge import merge_batches

FORWARD = "job.emit=forward"
POLICIES = {f"policy{n}": {"filter": f"n = {n}", "alert": {"cooldown": "1h"}} for n in (3, 6)}
BODIES = subscriptions() | POLICIES
RECORDS = draw_records(200)


def settings_with(*overrides):
    alerts = ["topics.alert_notifications=alerts"] * (FORWARD in overrides)
    return load_settings(None, ["topics.outputs=tenant.*", "topics.unmatched=rest", *alerts, *overrides], {})


def publish(root, bodies, shards=1):
    entries = [(id_.encode(), body) for id_, body in bodies.items()]
    parts = index_entries(root, entries, shards, output_topics=settings_with().permitted_topics)
    removed = [id_ for part in parts for id_ in part.removed]
    IndexWriter(root, shards=shards).publish([part.segment for part in parts if part.segment], removed, {0: 1})
    return root


def task_for(settings, index, shards=1, **changes):
    job, spool = settings.job, SpoolPlan("", 1 << 40)
    task = MatchTask(str(index), 1, "tocsin.events", event_decoding(settings), job.top, job.emit, False, spool)
    own = {"encoding": notification_encoding(settings), "ranking": JobRanking.of(job), "shards": shards}
    return msgspec.structs.replace(task, keeps_unmatched=bool(settings.topics.unmatched), **own, **changes)


def run(task, batch):
    batches = [batch.slice(0, 110), batch.slice(110)]
    if task.shards == 1:
        return list(match_batches(task, iter(batches)))
    found = [b for n in range(task.shards) for b in shard_candidates(task, Shard(n, task.shards), iter(batches))]
    ordered = pa.Table.from_batches(found).sort_by([(name, "ascending" if up else "descending") for name, up in ORDER])
    return list(merge_batches(task, iter(ordered.to_batches(7))))


VARIANTS = [
    (FORWARD,),
    (FORWARD, "job.top=1", "notifications.ids_header=ids"),
    (FORWARD, "job.top=2", "job.group_by=g", "job.rotate_ties=true", "notifications.ids_header=ids"),
    (FORWARD, "job.top=1", "events.ignore_ranking=false"),
    (FORWARD, "events.format=bytes", "notifications.ids_header=ids"),
    ("job.emit=match",),
    ("job.emit=event", "events.format=bytes"),
]
