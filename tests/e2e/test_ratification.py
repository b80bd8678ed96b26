"""A job finds lost and invented matches by itself, and the command in its log reproduces them."""

import json

import pytest

from tests.e2e.harness import PATIENCE, running_job
from tests.support.stream.console import run_command
from tests.support.stream.ratification import publish_miscompiled, ratification_of, run_logged
from tests.support.waiting import wait_for
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.records import Subscription

FAULTS = {"a lost match": ("lost 'it'\x1b[2J\n$(x)", "n = 1", "n = 9"), "an invented match": ("-é%", "n = 9", "n = 2")}
"""The id, the stored filter and the compiled filter."""


@pytest.mark.exhaustive
@pytest.mark.parametrize(("commit", "shards"), [("tasks", 2), ("driver", 1), ("auto", 2)])
def test_injected_faults_are_counted_logged_and_reproduced(broker, spark, tmp_path, commit, shards):
    settings = {"commit": commit, "shards": shards, "top": 2, "metrics_file": tmp_path / "metrics.jsonl"}
    with running_job(broker.bootstrap_servers, tmp_path, spark=spark, **settings) as (job, client):

        def publish():
            client.publish([{"n": 1 + n % 2} for n in range(20)])
            client.await_committed(job.events_group, job.topics.events)
            return ratification_of(job)

        client.subscribe({"good": {"filter": "n > 0"}})
        wait_for(lambda: publish().pairs, PATIENCE, "nothing was checked")
        assert ratification_of(job).problems == []

        # The job would delete subscriptions that it has not accepted, when it next compares its index with the state.
        client.subscribe({id_: {"filter": stored} for id_, stored, _ in FAULTS.values()})
        client.await_committed(job.subscriptions_group, job.topics.subscriptions)
        for id_, stored, compiled in FAULTS.values():
            publish_miscompiled(tmp_path / "index", Subscription(id_, parse_filter(stored)), compiled, shards)

        def logged():
            lines = [line for line in publish().problems if "--event=" in line]  # not those of probes
            found = {text: line for line in lines for text in FAULTS if text in line}
            return len(found) == len(FAULTS) and found

        # The workers' own CPU time pays for the checks, so on a busy machine there is one in half a minute.
        wait_for(logged, 4 * PATIENCE, "the faults were not found")
        for text, line in logged().items():
            result = run_logged(line, "--json")
            (difference,) = json.loads(result.stdout)["differences"]
            assert (result.returncode, difference["subscription"]) == (1, FAULTS[text][0])
            assert difference["violation"].startswith(text)

        status = run_command("--config", str(tmp_path / "tocsin.toml"), "status")
        assert "differences; see the job's log" in status.stdout
