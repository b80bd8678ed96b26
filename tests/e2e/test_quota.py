"""A produce quota slows a whole job down, and its status says so."""

import random
from base64 import b64encode

import pytest

from tests.e2e.harness import PATIENCE, running_job
from tests.support.stream.quota import set_produce_quota
from tests.support.waiting import wait_for
from tocsin.stream.apps.cli.status import _lines
from tocsin.stream.monitoring.status import status_of

EVENTS = 4_000


@pytest.mark.exhaustive
@pytest.mark.parametrize("commit", ["driver", "tasks", "auto"])
def test_a_backlog_that_outlasts_the_transaction_timeout_arrives_once(broker, spark, tmp_path, commit):
    """30 MB at 1 MiB/s, of which the broker lets 10 MB pass at once."""
    servers, name, rng = broker.bootstrap_servers, f"quota-{commit}", random.Random(1)
    set_produce_quota(servers, name, 2**20)
    more = {"kafka.client.client.id": name, "kafka.client.compression.type": "none", "metrics.listen": "127.0.0.1:0"}
    settings = {"commit": commit, "include_event": "true", "transaction_timeout_ms": 10_000, **more}

    def names_the_quota():
        delays = [text for name, text in _lines(status_of(job.settings)) if name == "slowed"]
        return any("a quota of the brokers throttles the output of events" in text for text in delays)

    with running_job(servers, tmp_path, spark=spark, **settings) as (job, client):
        client.subscribe({"s": {"filter": "a = 1"}})
        places = client.publish([{"a": 1, "text": b64encode(rng.randbytes(5_500)).decode()} for _ in range(EVENTS)])
        wait_for(names_the_quota, PATIENCE)
        client.await_committed(job.events_group, job.topics.events)
        assert sorted((n["event"]["partition"], n["event"]["offset"]) for n in client.found) == sorted(places)
        assert job.running
        assert "WARNING tocsin.job: a quota of the brokers" in job.process.log.read_text()
