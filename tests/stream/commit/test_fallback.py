"""The default commit mode: who commits a micro-batch, and how the driver takes over from tasks that cannot write."""

import socket
import time
from contextlib import suppress
from types import SimpleNamespace

import pytest

from tests.support.stream.committing_tasks import END, Killed, kill
from tests.support.stream.failpoint_places import TASK_PLACES
from tests.support.waiting import wait_for
from tocsin.stream.base.config.query_names import state_topic_of
from tocsin.stream.commit import failpoints, fallback, task_output
from tocsin.stream.commit.budget import THROTTLED
from tocsin.stream.commit.fallback import Failure, Fallback
from tocsin.stream.commit.progress import IndexProgress, Stopping
from tocsin.stream.commit.run_token import admits_tasks
from tocsin.stream.kafka.clients import BrokerMetadata
from tocsin.stream.kafka.producer import Producer
from tocsin.stream.state.startup.stop_marker import StopMarker

LARGE = "job.spool_bytes=1000"
"""Makes every micro-batch large."""


def give_executors(monkeypatch, properties):
    monkeypatch.setattr(task_output, "Producer", lambda configuration: Producer(configuration | properties))


def lose_ca_file(monkeypatch):
    give_executors(monkeypatch, {"security.protocol": "ssl", "ssl.ca.location": "only-on-the-driver.pem"})


@pytest.mark.parametrize(("settings", "in_tasks"), [((), False), ((LARGE,), True)])
def test_only_large_output_goes_to_the_tasks_and_needs_their_ids(job, monkeypatch, settings, in_tasks):
    places = []
    monkeypatch.setattr(failpoints, "reach", places.append)
    run = job.start("auto", *settings)
    run.batch()
    job.assert_delivered_once()
    assert ("task.committed" in places, "events.produced" in places) == (in_tasks, not in_tasks)
    assert admits_tasks(run.prepared.subscriptions_output.read_metadata()) == in_tasks


def test_the_choice_follows_the_expected_output_for_each_wave_of_tasks(job):
    run = job.start("auto")

    def chooses_tasks(events, partitions=1, pieces=None, can_shuffle=True):
        end = dict.fromkeys(range(partitions), events // partitions)
        tuner = SimpleNamespace(splitter=SimpleNamespace(can_shuffle=can_shuffle))
        return run.committer._chooses_tasks(SimpleNamespace(end=end, cores=2, pieces=pieces, tuner=tuner))

    run.committer._learn(100, 250_000)
    for events in [0] * 2_000 + [1] * 10:  # transaction markers, and a few events without output
        run.committer._learn(events, 0)
    assert [chooses_tasks(events) for events in (1_000, 3_000)] == [False, True]
    assert [chooses_tasks(events, partitions=200) for events in (100_000, 200_000)] == [False, True]
    assert [chooses_tasks(3_000, pieces=4, can_shuffle=can) for can in (False, True)] == [False, True]
    run.committer._learn(5_000, 0)
    assert [chooses_tasks(events) for events in (3_000, 30_000)] == [False, True]
    run.output.budget.notice(THROTTLED)
    assert not chooses_tasks(30_000)


@pytest.mark.parametrize("place", TASK_PLACES[1:])
def test_the_driver_continues_after_a_task_whose_retry_cannot_write(job, at, monkeypatch, place):
    """The retry reports an outdated offset, and leaves an open transaction as it is."""

    def with_retry(task):
        try:
            return task()
        except Killed:
            lose_ca_file(monkeypatch)
            return task()

    monkeypatch.setattr(task_output.PartitionOutput, "close", lambda self: None)  # a killed worker aborts nothing
    run = job.start("auto", LARGE, "job.max_matches_at_once=3000")
    run.attempt = with_retry
    at(place, kill)
    run.batch()
    job.assert_delivered_once()
    assert run.fallback.failure.cause == "login"
    assert "ssl.ca.location" in run.fallback.describe()[0]
    assert not admits_tasks(run.prepared.subscriptions_output.read_metadata())


def test_a_task_that_starts_after_the_fallback_commits_nothing(job, at, monkeypatch):
    def start_late():
        give_executors(monkeypatch, {})
        task_output._failed_logins.clear()  # it runs on another executor
        tasks[0]()

    run, tasks = job.start("auto", LARGE), []
    run.attempt = lambda task: tasks.append(task) or task()
    lose_ca_file(monkeypatch)
    at("events.produced", start_late)
    run.batch()
    job.assert_delivered_once()


@pytest.mark.parametrize("shards", [1, 2])
def test_the_driver_continues_after_a_pass_that_fails_in_spark(job, at, shards):
    def crash():
        raise RuntimeError("Python worker exited unexpectedly (crashed)")

    run = job.start("auto", LARGE, "job.max_matches_at_once=3000", shards=shards)
    at("task.committed", crash)
    run.batch()
    job.assert_delivered_once()
    assert run.fallback.failure == Failure("spark", "Python worker exited unexpectedly (crashed)")


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_a_stop_is_recorded_only_if_the_driver_knows_how_far_the_tasks_got(job, at, monkeypatch, is_interrupted):
    def stop(*_):
        raise Stopping

    run = job.start("auto", LARGE, "job.max_matches_at_once=3000")
    if is_interrupted:
        monkeypatch.setattr(IndexProgress, "check_stop", stop)
        at("task.committed", stop)
    with suppress(Stopping):
        run.batch()
    with BrokerMetadata(job.settings) as ends:
        marker = StopMarker(job.settings, run.prepared.topics, ends, run.prepared.subscriptions_output)
        marker.write(run.output)
        wait_for(lambda: ends.of(state := state_topic_of(job.settings)) == ends.of_all_records(state), 30)
        assert bool(marker.offsets) != is_interrupted


def test_a_worker_without_a_route_waits_once_and_the_tasks_return_with_the_route(job, monkeypatch):
    run, created = job.start("auto", LARGE), []
    with socket.create_server(("127.0.0.1", 0)) as silent, monkeypatch.context() as patch:
        servers = {"bootstrap.servers": f"127.0.0.1:{silent.getsockname()[1]}"}
        patch.setattr(task_output, "Producer", lambda given: created.append(given) or Producer(given | servers))
        patch.setattr(task_output, "CONTACT_SECONDS", 0.5)
        run.end = dict.fromkeys(END, 20)
        patch.setattr(job, "input", lambda slot, whole=job.input: iter([next(whole(slot))]))
        run.batch()
    assert (len(created), run.fallback.failure.cause) == (1, "login")
    assert "the brokers did not answer the executor" in run.fallback.failure.text

    monkeypatch.setattr(fallback, "time", SimpleNamespace(monotonic=lambda: time.monotonic() + 60))
    run.end = END
    run.batch()
    job.assert_delivered_once()
    assert run.log == ["the tasks write to Kafka again"]


def test_the_pause_doubles_up_to_ten_minutes_until_the_tasks_succeed(monkeypatch):
    clock = SimpleNamespace(now=1.0, monotonic=lambda: clock.now)
    monkeypatch.setattr(fallback, "time", clock)
    state = Fallback()

    def time_pause():
        began = clock.now
        state.begin(Failure("write", "no"))
        while state.describe():
            clock.now += 1
        return clock.now - began

    assert [time_pause() for _ in range(6)] == [60, 120, 240, 480, 600, 600]
    assert [state.forget(), state.forget(), time_pause()] == [True, False, 60]
