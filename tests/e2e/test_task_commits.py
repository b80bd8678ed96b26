"""Tasks commit on two executors, with shards, groups, seeds and speculation, and survive the loss of an executor."""

import random

import pytest

from benchmarks.support import processes
from tests.e2e.cluster import TWO_EXECUTORS, StandaloneCluster
from tests.e2e.harness import PATIENCE, running_job
from tests.e2e.oracle import assert_notifications_are_the_oracles
from tests.support.waiting import wait_for
from tocsin.stream.tasks.match_task import JobRanking

TOP = 12
JOB = {"commit": "tasks", "shards": 2, "top": TOP, "max_events_per_batch": 600, "max_matches_at_once": 1_000}
RANKING = {"group_by": "user", "group_limit": 2, "rotate_ties": True}
SPECULATION = {
    "spark.spark.speculation": "true",
    "spark.spark.speculation.quantile": "0.5",
    "spark.spark.speculation.multiplier": "1",
    "spark.spark.speculation.efficiency.enabled": "false",
}
"""Starts a copy of any task that is slower than its sibling."""


@pytest.mark.exhaustive
def test_two_executors_commit_every_event_once(broker, tmp_path):
    """In CI, test_auto_commits.py kills committing tasks, and test_shards.py runs two executors."""
    rng = random.Random(23)
    filters = {f"s{n}": f"a in ({n % 7}^0.5, {7 + n % 11}) and b > {rng.randrange(100)}" for n in range(300)}
    labels = {id_: {"user": str(n % 9)} if n % 5 else {} for n, id_ in enumerate(filters)}
    events = [{"a": rng.randrange(18), "b": rng.randrange(120)} for _ in range(3_000)]
    with StandaloneCluster(tmp_path) as cluster:
        settings = TWO_EXECUTORS | SPECULATION | JOB | RANKING | {"master": cluster.master, "spool_bytes": 1_000}
        with running_job(broker.bootstrap_servers, tmp_path, **settings) as (job, client):
            client.subscribe({id_: {"filter": text, "labels": labels[id_]} for id_, text in filters.items()})
            client.send(job.topics.events, b"k", b"no event")
            places = client.publish(events[:1_200])
            client.await_committed(job.events_group, job.topics.events)
            assert len(cluster.executors()) == 2
            delivered = len(client.found)
            places += client.publish(events[1_200:])
            wait_for(lambda: client.poll() or len(client.found) > delivered, PATIENCE, "nothing more was committed")
            processes.kill(cluster.executors()[:1])
            client.await_committed(job.events_group, job.topics.events)
            assert job.stop() == 0
    published = zip(places, events, strict=True)
    assert_notifications_are_the_oracles(client, filters, published, TOP, JobRanking(**RANKING), labels)
    assert len(client.letters) == 1
    assert list((tmp_path / "index" / "spool" / "events").glob("*")) == []
