"""An instance whose driver runs, but which cannot match, gives way to a standby and rejoins. A slow one stays."""

import random
import signal
from base64 import b64encode
from contextlib import ExitStack

import pytest

from benchmarks.support import processes
from tests.e2e.harness import PATIENCE
from tests.support.stream.quota import set_fetch_quota
from tests.support.stream.scrape import get, samples
from tests.support.stream.standby_pair import MATCHING, STANDING_BY, Pair
from tests.support.waiting import wait_for
from tocsin.stream.base.common.lock import read_holder
from tocsin.stream.kafka import clients

JVM = "org.apache.spark.deploy.SparkSubmit"


def gauge(job, name, **labels):
    found = samples(get(f"{read_holder(job.folder / 'index').endpoint}/metrics")[1])
    return sum(value for (key, own), value in found.items() if key == name and labels.items() <= own)


def test_an_instance_with_a_frozen_jvm_gives_way_and_rejoins(broker, spark, tmp_path):
    with ExitStack() as cleanup:
        pair = Pair(broker.bootstrap_servers, tmp_path, cleanup, spark)
        pair.await_roles("active", "standby")
        first = pair.active
        jvm = [first.member(JVM)]
        first.clear_log()
        processes.send(signal.SIGSTOP, jvm)
        first.await_words("unhealthy, leaving the election for 10 s: Spark's JVM has not answered")
        processes.send(signal.SIGCONT, jvm)
        pair.swap()
        pair.check_alert_state()
        first.await_words(STANDING_BY)


@pytest.mark.exhaustive
def test_a_frozen_jvm_gives_way_while_matching_and_in_a_takeover(broker, tmp_path):
    with ExitStack() as cleanup:
        pair = Pair(broker.bootstrap_servers, tmp_path, cleanup)
        pair.await_roles("active", "standby")
        first, second = pair.active, pair.standby
        jvm = [first.member(JVM)]
        first.clear_log()
        processes.send(signal.SIGSTOP, jvm)
        wait_for(lambda: gauge(first, "tocsin_batch_stalled_seconds", query="events") > 1, PATIENCE)
        lag = gauge(first, "tocsin_lag_records", topic=first.topics.events)
        pair.exchange.publish(60)
        wait_for(lambda: gauge(first, "tocsin_lag_records", topic=first.topics.events) == lag + 60, PATIENCE)
        pair.swap()
        assert gauge(first, "tocsin_ready") == 0
        first.await_words("unhealthy, leaving the election for 10 s: Spark's JVM has not answered")
        processes.send(signal.SIGCONT, jvm)
        first.await_words(STANDING_BY)
        pair.await_roles("active", "standby")

        # The first instance is elected with a JVM that has just frozen, and the second is a standby by then.
        first.arm("standby.elected", signal.SIGSTOP)
        second.clear_log()
        second_jvm = [second.member(JVM)]
        processes.send(signal.SIGSTOP, second_jvm)
        first.await_pause()
        processes.send(signal.SIGSTOP, jvm)
        first.resume()
        processes.send(signal.SIGCONT, second_jvm)
        first.await_words("unhealthy, leaving the election for 20 s")
        pair.exchange.publish()
        second.await_words(MATCHING)
        pair.check()
        pair.check_alert_state()

        assert first.process.wait(PATIENCE) == 1
        assert "has not recovered: Spark's JVM has not answered" in first.process.tail(1)
        first.await_gone()


@pytest.mark.exhaustive
def test_frozen_workers_give_way_and_expired_offsets_repeat_nothing(broker, tmp_path):
    with ExitStack() as cleanup:
        pair = Pair(broker.bootstrap_servers, tmp_path, cleanup, commit="tasks", **{"metrics.stall_seconds": 15})
        pair.await_roles("active", "standby")
        first, second = pair.active, pair.standby
        first.clear_log()
        first.arm("task.produced", signal.SIGSTOP)
        pair.swap()
        first.await_words("unhealthy, leaving the election for 10 s: micro-batch")
        assert "has stalled; taking" in second.process.log.read_text()
        first.await_words(STANDING_BY)

        assert (first.stop(), second.stop()) == (0, 0)
        admin = clients.admin(first.settings)
        for deleted in admin.delete_consumer_groups([first.events_group], request_timeout=PATIENCE).values():
            deleted.result()
        first.clear_log()
        first.start()
        pair.swap()
        first.await_words("resuming where the job stopped")
        pair.check_alert_state()


@pytest.mark.exhaustive
def test_an_instance_that_reads_slowly_under_a_fetch_quota_stays_active(broker, tmp_path):
    """40 MB at 400 kB/s, which takes many times the limit on a stall."""
    name, noise = "slow-reader", random.Random(1).randbytes
    settings = {"metrics.stall_seconds": 10, "kafka.java.client.id": name}
    with ExitStack() as cleanup:
        pair = Pair(broker.bootstrap_servers, tmp_path, cleanup, **settings)
        pair.await_roles("active", "standby")
        set_fetch_quota(broker.bootstrap_servers, name, 400_000)
        pair.client.subscribe({"slow": {"filter": "text exists"}})
        places = pair.client.publish([{"text": b64encode(noise(7_500)).decode()} for _ in range(4_000)])
        pair.client.await_committed(pair.active.events_group, pair.active.topics.events)
        slow = [found["event"] for found in pair.client.found if found["subscription"] == "slow"]
        assert sorted((event["partition"], event["offset"]) for event in slow) == sorted(places)
        assert "unhealthy" not in pair.active.process.log.read_text()
        assert MATCHING not in pair.standby.process.log.read_text()
