"""A job forwards records byte for byte in every commit mode, with shards, and across a takeover."""

import time
from contextlib import ExitStack, closing

import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from tests.e2e.harness import PATIENCE, Client, JobUnderTest, Topics, quiet
from tests.support.stream import scrape
from tests.support.stream.committed_records import committed
from tests.support.stream.routing import as_record, draw_records, expected_copies, subscriptions
from tests.support.waiting import wait_for
from tocsin.index.tools.live import open_version
from tocsin.schemas.errors import TocsinError
from tocsin.stream.apps.client.reading.dead_letters import decode_dead_letter
from tocsin.stream.apps.preview.rematch import Position, rematch
from tocsin.stream.kafka.partitioners import partition_of
from tocsin.stream.kafka.topics import ensure_topics
from tocsin.stream.monitoring.status import status_of

RECORDS = draw_records(400, millis=1_000 * int(time.time()))
"""The broker would delete records that are older than its retention."""

REPETITIONS = [pytest.param(*mode, marks=pytest.mark.exhaustive) for mode in (("tasks", 1), ("auto", 2), ("tasks", 2))]


class Routing:
    """The topics of a job that forwards. The tenant "c" has no topic."""

    def __init__(self, bootstrap, folder, cleanup, **settings):
        self.bootstrap, self.folder, self.cleanup, self.topics = bootstrap, folder, cleanup, Topics()
        self.prefix = f"{self.topics.prefix}.tenant."
        self.given = {
            "emit": "forward",
            "top": 2,
            "notifications.ids_header": "ids",
            "topics.notifications": f"{self.topics.prefix}.forwarded",
            "topics.alert_notifications": self.topics.notifications,
            "topics.unmatched": f"{self.topics.prefix}.unmatched",
            "topics.outputs": f"{self.prefix}*",
        } | settings
        job = self.job("idle")
        self.settings = job.settings
        ensure_topics(job.settings)
        admin = AdminClient(quiet(bootstrap))
        for answer in admin.create_topics([NewTopic(self.prefix + name, 2, 1) for name in "ab"]).values():
            answer.result(PATIENCE)
        self.client = cleanup.enter_context(closing(Client(bootstrap, job)))

    def job(self, name, spark=None, **settings):
        (self.folder / name).mkdir(exist_ok=True)
        job = JobUnderTest(self.bootstrap, self.topics, self.folder / name, spark, **self.given | settings)
        self.cleanup.callback(job.clean_up)
        return job

    def publish(self, job, records):
        for key, value, headers, millis in records:
            self.client.producer.produce(self.topics.events, value, key, 0, timestamp=millis, headers=list(headers))
        assert self.client.producer.flush(PATIENCE) == 0
        self.client.job = job
        self.client.await_committed(job.events_group, self.topics.events)

    def check(self, bodies):
        """Return the expected records by topic, after comparing them."""
        wanted = expected_copies(self.settings, bodies, RECORDS)
        letters = map(decode_dead_letter, committed(self.settings, self.topics.dead_letters))
        lost = [(one.key, one.value, one.headers, one.event_timestamp) for one in letters if one.destination]
        assert sorted(lost, key=lambda one: one[3]) == wanted.pop(f"{self.prefix}c", [])
        for topic, records in wanted.items():
            found = committed(self.settings, topic)
            assert sorted(map(as_record, found), key=lambda one: one.millis) == records
            for partition in (0, 1):
                own = [as_record(one) for one in found if one.partition() == partition and one.key() is not None]
                assert own == [
                    r for r in records if r.key is not None and partition_of(r.key, "murmur2", 2) == partition
                ]
        return wanted


@pytest.mark.parametrize(("commit", "shards"), [("driver", 1), *REPETITIONS])
def test_records_are_forwarded_and_alerts_stay_apart(broker, spark, tmp_path, commit, shards):
    with ExitStack() as cleanup:
        routing = Routing(broker.bootstrap_servers, tmp_path, cleanup, commit=commit, shards=shards)
        job, client, bodies = routing.job("job", spark), routing.client, subscriptions(routing.prefix)
        client.subscribe(bodies | {"alert": {"filter": "n = 3", "alert": {"cooldown": "1h"}}})
        job.start()
        routing.publish(job, RECORDS)
        unmatched = routing.check(bodies)[job.settings.topics.unmatched]
        wait_for(lambda: client.poll() or client.found, PATIENCE, "the alert did not arrive")
        assert [found["subscription"] for found in client.found] == ["alert"]

        def counted():
            samples = scrape.samples(scrape.get(f"{status_of(job.settings).holder.endpoint}/metrics")[1])
            return samples["tocsin_unmatched_events_total", frozenset()]

        wait_for(lambda: counted() == len(unmatched), PATIENCE, "the unmatched events were not counted")
        offset = next(n for n, one in enumerate(RECORDS) if one.value is None and (one.key or b"").startswith(b"k1"))
        at = Position(routing.topics.events, 0, offset, range(len(RECORDS)))
        _, report = rematch(job.settings, open_version(job.settings.job.index_dir), at, None)
        assert (report.matches > 0, report.differing) == (True, 0)


@pytest.mark.exhaustive
def test_a_standby_takes_over_the_forwarding_of_undecoded_records(broker, spark, tmp_path):
    settings = {"standby": "true", "standby_timeout_seconds": 6, "events.format": "bytes"}
    with ExitStack() as cleanup:
        routing = Routing(broker.bootstrap_servers, tmp_path, cleanup, **settings)
        bodies = subscriptions(routing.prefix, reads_bodies=False)
        routing.client.subscribe(bodies)
        active, standby = routing.job("active"), routing.job("standby", spark)
        active.start()
        routing.publish(active, RECORDS[:200])
        standby.start()
        active.kill()
        routing.publish(standby, RECORDS[200:])
        routing.check(bodies)


def test_a_stored_filter_on_the_body_keeps_a_job_for_bytes_from_starting(broker, spark, tmp_path):
    with ExitStack() as cleanup:
        routing = Routing(broker.bootstrap_servers, tmp_path, cleanup)
        routing.client.subscribe({"open": {"filter": "class != 'secret'"}})
        before = routing.job("job", spark)
        before.start()
        before.stop()
        with pytest.raises(TocsinError, match="these subscriptions read it: 'open'"):
            routing.job("job", spark, **{"events.format": "bytes"}).start()
        routing.client.unsubscribe(["open"])
        routing.job("job", spark, **{"events.format": "bytes"}).start()
