"""A new user's first steps, on a broker with all of Kafka's defaults that one node allows."""

import re

import pytest
from confluent_kafka.admin import AdminClient

from tests.e2e.harness import PATIENCE, JobUnderTest, Topics, quiet, started
from tests.support.stream.console import run_command
from tocsin.stream.base.config.query_names import state_topic_of
from tocsin.stream.base.jvm import broker as embedded
from tocsin.stream.kafka import clients
from tocsin.stream.kafka.topics import ensure_state_topic

REQUIRED = r"process\.roles|node\.id|controller\.|.*listener|log\.dirs|.*replication\.factor|.*min\.isr"
"""The properties without which a single node does not work."""


@pytest.mark.slow
def test_status_first_then_a_job_whose_state_topic_is_deleted(spark, tmp_path, monkeypatch):
    required = [line for line in embedded.SERVER_PROPERTIES.splitlines(keepends=True) if re.match(REQUIRED, line)]
    monkeypatch.setattr(embedded, "SERVER_PROPERTIES", "".join(required))
    with embedded.Broker() as broker:
        servers = broker.bootstrap_servers
        job, admin = JobUnderTest(servers, Topics(), tmp_path, spark), AdminClient(quiet(servers))
        for command in (["status"], ["alerts", "firing"], ["dead-letters"], ["subscriptions", "list"]):
            assert run_command(*command, TOCSIN_KAFKA__BOOTSTRAP_SERVERS=servers).returncode in (0, 3)
        assert clients.connect(job.settings) <= {"__consumer_offsets"}

        with started(job, servers) as client:
            client.subscribe({"s": {"filter": "a = 1"}})
            [place] = client.publish([{"a": 1}])
            client.await_committed(job.events_group, job.topics.events)
            assert [match["subscription"] for match in client.matches_of(place)] == ["s"]

            state = state_topic_of(job.settings)
            admin.delete_topics([state])[state].result(PATIENCE)
            assert job.process.wait(PATIENCE) == 1
            assert job.process.tail(1).endswith("has been deleted; restart the job to recreate the topic")
            assert state not in clients.connect(job.settings)

            job.start()
            assert state in clients.connect(job.settings)
            ensure_state_topic(job.settings)
