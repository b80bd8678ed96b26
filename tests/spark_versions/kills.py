"""Jobs through a kill in each commit mode, and through everything that `tocsin.stream.spark.shims` adapts.

`tests.spark_versions.run` runs this file; ``make test`` does not collect it.
"""

import signal
from contextlib import closing

from confluent_kafka.admin import NewPartitions

from tests.e2e.exchange import Exchange
from tests.e2e.harness import PATIENCE, Client, JobUnderTest, Topics, started
from tests.support.stream.brokers import OLDEST, Broker
from tests.support.stream.forced_splits import split_passes, with_forced_splits
from tests.support.waiting import wait_for
from tocsin.stream.commit.checkpoint import is_unfinished
from tocsin.stream.commit.progress import MAX_DRIVER_RECORDS
from tocsin.stream.kafka import clients
from tocsin.stream.kafka.topics import ensure_topics

NANOSECONDS = 1_767_225_600 * 10**9
KILLS = {"driver": "events.offsets-sent", "tasks": "events.committed", "auto": "events.produced"}


def test_on_the_embedded_broker(tmp_path):
    with Broker(properties=f"log.message.timestamp.after.max.ms={2**63 - 1}\n") as broker:
        kill_in_each_mode(broker.bootstrap_servers, tmp_path)


def test_on_an_older_broker(tmp_path):
    with Broker(release=OLDEST) as broker:
        kill_in_each_mode(broker.bootstrap_servers, tmp_path)


def test_scheduled_runs_after_unfinished_micro_batches_and_a_new_partition(broker, tmp_path):
    job = JobUnderTest(broker.bootstrap_servers, Topics(), tmp_path)
    job.process.command.append("--available-now")
    ensure_topics(job.settings)
    admin, topic = clients.admin(job.settings), job.topics.events
    with closing(Client(broker.bootstrap_servers, job)) as client:
        exchange = Exchange(job, client)
        try:
            exchange.publish()
            exchange.crash_at("subscriptions.published")
            assert is_unfinished(job.checkpoints[1])
            exchange.crash_at("events.offsets-sent")
            assert is_unfinished(job.checkpoints[0])
            admin.create_partitions([NewPartitions(topic, 3)])[topic].result(30)
            wait_for(lambda: len(client.producer.list_topics(topic, 30).topics[topic].partitions) == 3, PATIENCE)
            exchange.publish()
            assert {partition for (partition, _), _ in exchange.published} == {0, 1, 2}
            job.start(wait=False)
            assert job.process.wait(PATIENCE) == 0, job.process.tail()
            exchange.check()
        finally:
            job.clean_up()


def test_split_partitions_for_the_driver_and_for_tasks(broker, tmp_path):
    job = JobUnderTest(broker.bootstrap_servers, Topics(), tmp_path, commit="auto", top=3, spool_bytes=60_000)
    job.process.command = with_forced_splits(job.process.command)
    with started(job, broker.bootstrap_servers) as client:
        exchange = Exchange(job, client)
        job.arm("task.offsets-sent", signal.SIGKILL)
        for count in (1, 24, 200) * 3:  # a micro-batch can end among the events
            exchange.publish(count)
            exchange.check()
            if len(split_passes(tmp_path)) == 2:
                break
    assert set(split_passes(tmp_path)) == {"driver", "tasks"}
    assert not job.armed
    for words in ("lacks a hook", "a split micro-batch has failed"):
        assert words not in job.process.log.read_text()


def kill_in_each_mode(servers, folder):
    topics = Topics()
    jobs = (JobUnderTest(servers, topics, folder, commit=commit, shards=2, top=3) for commit in (*KILLS, "tasks"))
    with started(next(jobs), servers) as client:
        exchange = Exchange(client.job, client)
        exchange.subscribe(**{f"idle{number}": f"c = {number}" for number in range(2 * MAX_DRIVER_RECORDS)})
        try:
            for place in KILLS.values():
                exchange.publish()
                exchange.check()
                exchange.job.arm(place, signal.SIGKILL)
                exchange.publish()
                exchange.await_crash()
                exchange.job = client.job = next(jobs)  # which replaces the settings file
                exchange.job.start()
            client.producer.produce(topics.events, b'{"a": 1}', "far", timestamp=NANOSECONDS)
            assert client.producer.flush(PATIENCE) == 0
            exchange.publish()
            exchange.check()
            assert [(letter["key"], letter["tocsin.reason"]) for letter in client.letters] == [(b"far", "event.time")]
            assert exchange.job.stop() == 0
        finally:
            exchange.job.clean_up()
    for log in (exchange.job.process.log, *folder.glob("spark.log*")):
        assert "lacks a hook" not in log.read_text()
