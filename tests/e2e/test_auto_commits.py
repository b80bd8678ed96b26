"""With the default ``job.commit``, small and large micro-batches survive kills of whichever process commits them."""

import signal

from tests.e2e.exchange import Exchange
from tests.e2e.harness import PATIENCE, running_job
from tests.support.stream.failpoint_places import TASK_PLACES
from tests.support.waiting import wait_for
from tocsin.stream.commit.checkpoint import last_batches

LIMIT = 40_000
"""The setting ``job.spool_bytes``. The tasks commit if half as much output is expected."""

JOB = {"top": 3, "spool_bytes": LIMIT, "include_event": "true"}


def test_kills_of_the_tasks_and_of_the_driver_lose_and_repeat_nothing(broker, spark, tmp_path):
    with running_job(broker.bootstrap_servers, tmp_path, **JOB) as (job, client):
        exchange = Exchange(job, client)

        def publish_large(count=5):
            """Each event exceeds the limit alone. Once the job expects that, the tasks commit any micro-batch."""
            exchange.publish(count, padding="x" * LIMIT)

        job.arm(TASK_PLACES[0], signal.SIGKILL)
        exchange.publish(5)
        exchange.check()
        publish_large(1)
        exchange.check()
        assert job.armed, "a task committed a micro-batch that was expected to be small"

        for place in TASK_PLACES:
            job.arm(place, signal.SIGKILL)
            publish_large()
            exchange.check()
            assert not job.armed, f"no task reached {place}"

        wait_for(lambda: len(set(last_batches(job.checkpoints[0]))) == 1, PATIENCE, "the retried batch did not end")
        job.arm("events.committed", signal.SIGKILL)  # the task has committed, and Spark has not
        publish_large(1)
        exchange.await_crash()
        exchange.publish(5)
        exchange.crash_at("events.offsets-sent")  # inside the driver's own transaction

        publish_large()
        job.move_to(spark)
        job.start()
        exchange.check()
    assert client.letters == []
