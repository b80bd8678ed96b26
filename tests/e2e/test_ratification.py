"""A job finds lost and invented matches by itself, and the command in its log reproduces them."""

import json
import subprocess

import pytest

from tests.e2e.harness import PATIENCE, running_job
from tests.support.stream.console import run_command
from tests.support.stream.ratification import publish_miscompiled, ratification_of
from tests.support.waiting import wait_for
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.records import Subscription

FAULTS = {"a lost match": ("lost 'it'\x1b[2J\n$(x)", "n = 1", "n = 9"), "an invented match": ("-é%", "n = 9", "n = 2")}
"""The id, the stored filter and the compiled filter."""

MODES = [
    ("tasks", 2),
    pytest.param("driver", 1, marks=pytest.mark.exhaustive),
    pytest.param("auto", 2, marks=pytest.mark.exhaustive),
]


def run_logged(line, *more):
    """Run the command at the end of a log line, as a shell splits it."""
    words = subprocess.run(
        ["sh", "-c", f"printf '%s\\n' {line.rpartition('of: ')[2]}"], capture_output=True, check=True
    )
    return run_command(*words.stdout.decode().splitlines()[1:], *more)


@pytest.mark.parametrize(("commit", "shards"), MODES)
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

        for id_, stored, compiled in FAULTS.values():
            publish_miscompiled(tmp_path / "index", Subscription(id_, parse_filter(stored)), compiled, shards)

        def logged():
            found = {text: line for line in publish().problems for text in FAULTS if text in line}
            return len(found) == len(FAULTS) and found

        wait_for(logged, PATIENCE, "the faults were not found")
        for text, line in logged().items():
            result = run_logged(line, "--json")
            (difference,) = json.loads(result.stdout)["differences"]
            assert (result.returncode, difference["subscription"]) == (1, FAULTS[text][0])
            assert difference["violation"].startswith(text)

        shown = run_logged(line)
        assert f"the index gives {text}" in shown.stdout
        assert "\x1b[2J" not in shown.stdout
        assert run_logged(line, "--id=good").returncode == 0
        assert "has no subscription 'other'" in run_logged(line, "--id=other").stderr
        assert "there is no record at other/0/0" in run_logged(line, "--event=other/0/0", "--block=0-0").stderr
        assert run_logged(line, "--block=x").returncode == 2

        status = run_command("--config", str(tmp_path / "tocsin.toml"), "status")
        assert "differences; see the job's log" in status.stdout
