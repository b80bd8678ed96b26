"""A job that splits its partitions writes the records of one that does not, in the same order.

The jobs here are embedded in the tests' Spark. `tests.faults` splits under ``tocsin run``.
"""

import json
import signal
from collections import defaultdict
from contextlib import closing
from pathlib import Path

import pytest
from confluent_kafka import Producer
from pyspark.sql.classic.dataframe import DataFrame

from tests.e2e.harness import PATIENCE, Client, JobUnderTest, Topics, quiet, running_job, started
from tests.support.stream.forced_splits import PIECE_SIZE, force_splits, split_passes
from tests.support.stream.scrape import get, samples
from tests.support.waiting import wait_for
from tocsin.stream.base.common.lock import read_holder
from tocsin.stream.kafka.committed import CommittedReader
from tocsin.stream.kafka.topics import ensure_topics
from tocsin.stream.queries import batch_size, worker_pass
from tocsin.stream.queries.parallelism import piece_size
from tocsin.stream.queries.parallelism.load import BatchLoad
from tocsin.stream.spark import splitting

SUBSCRIPTIONS = {"all": {"filter": "n >= 0"}, "third": {"filter": "a = 0"}}
POLICY = {"filter": "a < 2", "alert": {"per": ["$key"], "on_change": True}}
INVALID = 11
"""Every so many records, one is no event."""

MODES = {
    "driver": {"spool_bytes": 1_000, "max_matches_at_once": 20},
    "tasks": {"max_matches_at_once": 20},
    "auto": {"spool_bytes": 400_000, "include_event": "true"},
}


class Publisher:
    """Numbers the events of each partition, and leaves gaps between them."""

    def __init__(self, job, client):
        self.sent = defaultdict(int)
        self._job = job
        self._client = client
        self._producer = Producer(quiet(client.bootstrap) | {"transactional.id": f"{job.name}-source"})
        self._producer.init_transactions(PATIENCE)

    def send(self, count, topic=None, partition=0, gap=0, **more):
        """Publish events that become visible together. ``gap`` aborted records lie in their middle."""
        topic = topic or self._job.settings.topics.event_topics[0]
        key = f"{topic}/{partition}"
        self._producer.begin_transaction()
        for number in range(count):
            if gap and number == count // 2:
                self._abort(topic, partition, gap)
            self.sent[key] = n = self.sent[key] + 1
            value = json.dumps({"n": n, "a": n % 3, **more}) if n % INVALID else f"[{n}]"
            self._producer.produce(topic, value, key, partition, headers={"n": str(n)})
        self._producer.commit_transaction(PATIENCE)

    def settle(self):
        for topic in self._job.settings.topics.event_topics:
            self._client.await_committed(self._job.events_group, topic)

    def valid(self, condition=lambda n: True):
        return {key: [n for n in range(1, last + 1) if n % INVALID and condition(n)] for key, last in self.sent.items()}

    def notified(self, subscription):
        """Return the numbers of a subscription's events, in the order of their arrival."""
        found = {key: [] for key in self.sent}
        numbers = {
            (r.topic(), r.partition(), r.offset()): r for r in self.read(*self._job.settings.topics.event_topics)
        }
        for notification in self._client.found:
            if notification["subscription"] == subscription:
                record = numbers[tuple(notification["event"][name] for name in ("topic", "partition", "offset"))]
                found[record.key().decode()].append(json.loads(record.value())["n"])
        return found

    def read(self, *topics):
        records = []
        with closing(CommittedReader(self._job.settings, topics, lambda record, _: records.append(record))) as reader:
            ends = reader.ends()
            wait_for(lambda: (reader.poll(0.05), reader.reached(ends))[1], PATIENCE)
        return records

    def check(self):
        self.settle()
        assert self.notified("all") == self.valid()
        assert self.notified("third") == self.valid(lambda n: n % 3 == 0)
        for key, last in self.sent.items():
            letters = [
                json.loads(letter["value"])[0] for letter in self._client.letters if letter["key"] == key.encode()
            ]
            assert letters == list(range(INVALID, last + 1, INVALID))

    def _abort(self, topic, partition, count):
        self._producer.flush(PATIENCE)
        other = Producer(quiet(self._client.bootstrap) | {"transactional.id": f"{self._job.name}-noise"})
        other.init_transactions(PATIENCE)
        other.begin_transaction()
        for _ in range(count):
            other.produce(topic, b'{"n": 0}', partition=partition)
        other.flush(PATIENCE)
        other.abort_transaction(PATIENCE)


def begin(job, client, subscriptions=SUBSCRIPTIONS):
    """Return a publisher, once a first micro-batch has set the size of the pieces."""
    client.subscribe(subscriptions)
    publisher = Publisher(job, client)
    publisher.send(1)
    publisher.settle()
    return publisher


def shuffle_files(spark):
    scratch = Path(spark.sparkContext._temp_dir).parents[1]
    [blocks] = scratch.glob("blockmgr-*")
    return set(blocks.rglob("shuffle_*"))


@pytest.mark.parametrize("commit", MODES)
def test_topics_gaps_policies_dead_letters_and_a_replay(broker, spark, tmp_path, monkeypatch, commit):
    force_splits(tmp_path, monkeypatch.setattr)
    topics = Topics()
    second = f"{topics.prefix}.clicks"
    settings = MODES[commit] | {"commit": commit, "topics.events": f"{topics.events},{second}"}
    job = JobUnderTest(broker.bootstrap_servers, topics, tmp_path, spark, **settings)
    ensure_topics(job.settings)
    files = shuffle_files(spark)
    with closing(Client(broker.bootstrap_servers, job)) as client:
        try:
            job.start()
            publisher = begin(job, client, SUBSCRIPTIONS | {"changed": POLICY})
            job.arm("events.pinned", signal.SIGSTOP)
            publisher.send(1)
            job.await_pause()
            publisher.send(20, gap=3 * PIECE_SIZE)
            publisher.send(16, second, 1)
            publisher.send(2, second, 0)
            job.resume()
            publisher.check()
            if commit == "auto":
                for _ in range(2):  # the driver spools the first, and then expects large output
                    publisher.send(2 * PIECE_SIZE, padding="x" * 90_000)
                    publisher.check()
            assert set(split_passes(tmp_path)) == ({"driver", "tasks"} if commit == "auto" else {commit})
            wait_for(lambda: shuffle_files(spark) <= files, 20, "the shuffle files stay")

            job.arm("events.committed", signal.SIGKILL)  # the driver is then between two pieces
            publisher.send(40)
            assert job.process.wait(PATIENCE) == -signal.SIGKILL
            job.start()
            publisher.check()
            runs = {
                key: [n for before, n in zip([2, *numbers], numbers, strict=False) if before % 3 == 2 != n % 3]
                for key, numbers in publisher.valid().items()
            }
            alerts = sum(map(len, runs.values()))
            wait_for(lambda: client.poll() or sum("alert" in n for n in client.found) >= alerts, PATIENCE)
            assert publisher.notified("changed") == runs
        finally:
            job.clean_up()
    assert "a split micro-batch has failed" not in job.process.log.read_text()


@pytest.mark.parametrize("commit", [pytest.param("driver", marks=pytest.mark.exhaustive), "tasks"])
def test_forwarded_records_keep_their_order(broker, spark, tmp_path, monkeypatch, commit):
    force_splits(tmp_path, monkeypatch.setattr)
    with running_job(broker.bootstrap_servers, tmp_path, spark=spark, commit=commit, emit="forward") as (job, client):
        client._take = lambda record: None
        publisher = begin(job, client)
        publisher.send(30, gap=3)
        publisher.settle()
        copies, originals = (
            [(r.key(), r.value(), r.headers()[0]) for r in publisher.read(topic) if r.value().startswith(b"{")]
            for topic in (job.topics.notifications, job.topics.events)
        )
    assert copies == originals
    assert len(copies) == 29
    assert split_passes(tmp_path)[commit]


def reverse_the_pieces(patch):
    unpack = worker_pass.unpack
    patch.setattr(worker_pass, "unpack", lambda batches: unpack(batches[::-1]))


def break_the_shuffle(patch):
    patch.setattr(DataFrame, "repartitionById", lambda frame, *_: frame.where("raise_error('no disk') IS NULL"))


@pytest.mark.parametrize(("commit", "harm"), [("driver", reverse_the_pieces), ("tasks", break_the_shuffle)])
def test_a_backlog_is_split_by_itself_until_that_fails(broker, spark, tmp_path, monkeypatch, commit, harm):
    """Only the thresholds are lowered here, and those that depend on the machine's speed."""
    for name, value in {"SMALL_EVENTS": 5, "MIN_GAIN": -1e9}.items():
        monkeypatch.setattr(piece_size, name, value)
    monkeypatch.setattr(BatchLoad, "excess_reading", 0.0)
    monkeypatch.setattr(batch_size, "MIN_EVENTS", 20)
    monkeypatch.setattr(batch_size, "MAX_EVENTS", 20)
    harm(monkeypatch)
    topics = Topics()
    second = f"{topics.prefix}.clicks"
    settings = {"commit": commit, "topics.events": f"{topics.events},{second}"}
    job = JobUnderTest(broker.bootstrap_servers, topics, tmp_path, spark, **settings)
    ensure_topics(job.settings)
    with started(job, broker.bootstrap_servers) as client:
        publisher = begin(job, client)
        publisher.send(100, second, 1)
        publisher.send(10)
        publisher.check()
        assert job.process.log.read_text().count("a split micro-batch has failed") == 1
        wait_for(lambda: "set job.split_partitions = false" in job.process.log.read_text(), PATIENCE)
        metrics = samples(get(f"{read_holder(job.folder / 'index').endpoint}/metrics")[1])
        assert metrics["tocsin_core_busy_seconds_total", frozenset()] > 0


@pytest.mark.parametrize(
    "cause", ["setting", *(pytest.param(cause, marks=pytest.mark.exhaustive) for cause in ("shards", "hook"))]
)
def test_some_jobs_never_split(broker, spark, tmp_path, monkeypatch, cause):
    force_splits(tmp_path, monkeypatch.setattr)
    if cause == "hook":
        monkeypatch.setattr(splitting, "_CALCULATOR", "org.apache.spark.Renamed")
    settings = {"split_partitions": str(cause != "setting").lower(), "shards": 2 if cause == "shards" else 1}
    with running_job(broker.bootstrap_servers, tmp_path, spark=spark, commit="tasks", **settings) as (job, client):
        publisher = begin(job, client)
        publisher.send(30)
        publisher.check()
    assert not split_passes(tmp_path)


def test_a_spark_that_would_keep_the_leftovers_does_not_split(spark, monkeypatch):
    assert splitting.count_cores(spark) == 2
    assert 2**29 < splitting.heap_bytes(spark) <= 2**30
    monkeypatch.setattr(splitting, "SHUFFLE_CLEANUP", "spark.not.set.by.the.host")
    assert [splitting.is_cleaned_up(spark, has_shuffles) for has_shuffles in (False, True)] == [True, False]
    monkeypatch.setitem(splitting.FETCH_CACHE, "spark.not.set.by.the.host", "5s")
    assert not splitting.is_cleaned_up(spark, False)
