"""A job of a release is killed in the middle of a batch, and the present code resumes it with exactly-once output.

``make upgrade-test`` runs this file. ``make test`` does not collect it, because it needs the git history and has to
compile the release's kernels. ``ARGS="-k tasks"`` selects the runs that resume with ``job.commit = "tasks"``.
"""

import random
import signal

import pytest

from benchmarks.support.releases import check_out, job_command
from tests.e2e.harness import PATIENCE, Client, JobUnderTest, Topics
from tests.e2e.oracle import assert_notifications_are_the_oracles
from tests.support.waiting import wait_for
from tocsin.stream.commit import failpoints

RELEASES = ["e1fd72c", "bb0707c"]
WITHOUT_STATE_TOPIC = {"e1fd72c"}
JOB = {"top": 10, "max_events_per_batch": 150}


@pytest.fixture(scope="module", params=RELEASES)
def commit_id(request):
    return request.param


@pytest.fixture(scope="module")
def release(commit_id):
    return check_out(commit_id)


def start_release(job, release):
    present = job.process.command
    job.process.command = job_command(job.settings, job.folder)
    job.process.start(PYTHONPATH=str(release), **{failpoints.VARIABLE: str(job.folder / "failpoint")})
    job.process.command = present
    job.process.await_ready(PATIENCE)


def runs_from(workers, folder):
    """The folder precedes the installed package on the import path of each worker."""
    return workers and all(str(folder) in worker.environ()["PYTHONPATH"].split(":") for worker in workers)


@pytest.mark.parametrize("commit", ["driver", "tasks"])
@pytest.mark.parametrize("failpoint", ["events.produced", "events.committed", "subscriptions.published"])
def test_a_killed_job_of_a_release_resumes_on_the_present_code(commit_id, release, failpoint, commit, broker, tmp_path):
    rng = random.Random(failpoint)
    filters = {f"s{n}": f"a = {n % 20}^0.{n % 9 + 1} or b > {rng.randrange(80, 100)}" for n in range(300)}
    events = [{"a": rng.randrange(20), "b": rng.randrange(100)} for _ in range(1200)]
    job = JobUnderTest(broker.bootstrap_servers, Topics(), tmp_path, commit=commit, **JOB)
    try:
        start_release(job, release)
        client = Client(broker.bootstrap_servers, job)
        client.subscribe({id_: {"filter": text} for id_, text in filters.items()})
        client.subscribe({"removed": {"filter": "a >= 0", "priority": 9}})
        client.await_committed(job.subscriptions_group, job.topics.subscriptions)
        client.unsubscribe(["removed"])
        places = client.publish(events[:300])
        client.await_committed(job.events_group, job.topics.events)
        assert job.members("-m stream.daemon") or runs_from(job.workers(), release), "the workers run other code"

        job.arm(failpoint, signal.SIGKILL)
        client.subscribe({"invalid": {"filter": "a ="}, "added": {"filter": "late = true"}})
        client.send(job.topics.events, None, "not JSON")
        places += client.publish(events[300:900])
        assert job.process.wait(PATIENCE) == -signal.SIGKILL
        job.await_gone()

        events[-1] = {"late": True}
        places += client.publish(events[900:])
        job.clear_log()
        job.start()
        client.await_committed(job.subscriptions_group, job.topics.subscriptions)
        client.await_committed(job.events_group, job.topics.events)

        answered = zip(places, events, strict=True)
        assert_notifications_are_the_oracles(client, filters | {"added": "late = true"}, answered, top=JOB["top"])
        assert sorted(letter["tocsin.reason"] for letter in client.letters) == ["event.json", "filter.syntax"]
        log = job.process.log.read_text()
        assert "there is no index" not in log, "the index was rebuilt from the topic"
        assert ("copying the subscriptions of the index to the state" in log) == (commit_id in WITHOUT_STATE_TOPIC)

        client.found.clear()
        client.subscribe({"once": {"filter": "new = true", "alert": {"cooldown": "forever"}}})
        client.publish([{"new": True}] * 3)
        client.await_committed(job.events_group, job.topics.events)
        wait_for(lambda: client.poll() or client.found, PATIENCE, "the upgraded job sent no alert")
        assert job.stop() == 0
        client.drain()
        client.close()
        assert [n["alert"]["status"] for n in client.found] == ["firing"]
    finally:
        job.clean_up()
