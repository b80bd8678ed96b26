"""A job outlives a build that fails, and one that takes longer than its timeouts, on the driver and in its workers."""

import pytest

from tests.e2e.harness import Client, JobUnderTest, Topics
from tocsin.stream.kafka.topics import ensure_topics

TIMEOUT_SECONDS = 30

BAD = {"filter": "n = 2", "labels": {"bad": "yes"}}
TOO_MANY_FOR_THE_DRIVER = {f"s{n}": {"filter": "n = 0", "labels": {"padding": "x" * 500}} for n in range(5_000)}

SITE = """
import sys, time

if {"tocsin.stream.spark.daemon", "tocsin.stream.apps.cli.main"} & set(sys.orig_argv):
    from tocsin.index.engines.block.engine import BlockEngine

    def build(self, subscriptions, statistics=None, build=BlockEngine.build):
        for subscription in subscriptions:
            time.sleep(float(subscription.labels.get("seconds", 0)))
            if "bad" in subscription.labels:
                raise ZeroDivisionError("injected")
        return build(self, subscriptions, statistics)

    BlockEngine.build = build
"""


@pytest.mark.exhaustive
def test_a_failing_build_is_a_dead_letter_and_a_slow_one_is_waited_for(broker, tmp_path):
    (tmp_path / "site").mkdir()
    (tmp_path / "site" / "sitecustomize.py").write_text(SITE)
    settings = dict.fromkeys(("causality_timeout_seconds", "metrics.stall_seconds"), TIMEOUT_SECONDS)
    job = JobUnderTest(broker.bootstrap_servers, Topics(), tmp_path, **settings)
    job.environment["PYTHONPATH"] = str(tmp_path / "site")
    ensure_topics(job.settings)
    client = Client(broker.bootstrap_servers, job)

    def match(event):
        (place,) = client.publish([event])
        client.await_committed(job.events_group, job.topics.events)
        client.drain()
        return sorted(found["subscription"] for found in client.matches_of(place))

    try:
        job.start()
        client.subscribe({"kept": {"filter": "n = 1"}})
        assert match({"n": 1}) == ["kept"]

        client.subscribe({"kept": BAD, "other": {"filter": "n = 1"}})
        assert match({"n": 1}) == ["kept", "other"]
        assert [letter["tocsin.reason"] for letter in client.letters] == ["engine.failed"]

        client.subscribe(TOO_MANY_FOR_THE_DRIVER | {"kept": BAD})
        assert match({"n": 1}) == ["kept", "other"]
        assert [letter["tocsin.reason"] for letter in client.letters] == ["engine.failed"] * 2

        job.clear_log()
        slow = {f"slow{n}": {"filter": "n = 3", "labels": {"seconds": "0.5"}} for n in range(5 * TIMEOUT_SECONDS)}
        client.subscribe(TOO_MANY_FOR_THE_DRIVER | slow)
        assert match({"n": 3}) == sorted(slow)
        log = job.process.log.read_text()
        assert "compiled" in log
        assert "no progress" not in log
    finally:
        client.close()
        job.clean_up()
