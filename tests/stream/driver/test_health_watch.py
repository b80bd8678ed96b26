"""Stalls are noticed, and an instance gives way only for faults of its own. The time is simulated."""

import threading
import time
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from tests.support.waiting import wait_for
from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.commit.budget import TransactionBudget
from tocsin.stream.commit.fallback import Failure, Fallback
from tocsin.stream.commit.progress import IndexProgress
from tocsin.stream.driver import batch_watch, health_watch
from tocsin.stream.driver.batch_watch import BatchWatch
from tocsin.stream.driver.context import JobContext
from tocsin.stream.driver.health_watch import HealthWatch, ThreadWatch
from tocsin.stream.kafka import acknowledged
from tocsin.stream.monitoring import stalls
from tocsin.stream.monitoring.instances import Instance, StalledBatch

READY, LOADING = (Instance("other", 1, "standby", ready) for ready in (True, False))
ACTIVE = Instance("other", 1, "active", True)


class Watched:
    """An active instance with a ready standby. Its JVM is silent, and a stage is stuck, since the given times."""

    def __init__(self, folder, monkeypatch):
        self.now, self.others, self.log = 0.0, [READY], []
        self.silent_since = self.stuck_since = self.blocked_since = None
        for module in (stalls, batch_watch, health_watch):
            monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=lambda: self.now))
        main_thread = SimpleNamespace(blocked_seconds=lambda: self._age(self.blocked_since))
        monkeypatch.setattr(health_watch, "ThreadWatch", lambda: main_thread)
        monkeypatch.setattr(health_watch, "list_instances", self._list)
        monkeypatch.setattr(health_watch, "Election", Candidate)
        values = f"job.index_dir={folder / 'index'}", f"job.checkpoint_dir={folder}", "job.standby=true"
        self.context = JobContext(load_settings(None, values, {}), Mock())
        self.context.stop = Mock(requested=False)
        self.context.log = self.log.append
        self.context.state.take_role("active")
        self.jvm = Mock(silent_seconds=lambda: self._age(self.silent_since))
        self.context.state.jvm_silence = self.jvm.silent_seconds
        self.progress, self.running, output = IndexProgress(1, {0: 2}), [None, None], SimpleNamespace(committed={})
        output.budget, output.describe_delays, self.steps = TransactionBudget(60, 1), list, 0
        prepared = SimpleNamespace(progress=self.progress, subscriptions_output=output, events_output=output)
        prepared.fallback = self.fallback = Fallback()
        self.health = HealthWatch(self.context, None, self.jvm)
        queries = SimpleNamespace(running_batches=lambda: self.running)
        self.health.batches = BatchWatch(self.context, prepared, queries, work=self)

    def stuck_seconds(self):
        return self._age(self.stuck_since)

    def run(self, seconds, each_second=lambda: None):
        for _ in range(seconds):
            self.health.batches.poll()
            self.health.poll()
            self.now += 1
            each_second()

    def _age(self, since):
        return 0.0 if since is None else self.now - since

    def _list(self, *_):
        if self.others is None:
            raise TocsinError("no broker answers")
        return self.others


class Candidate:
    def __init__(self, _):
        self.has_resigned = False

    def __enter__(self):
        return self

    def __exit__(self, *_):
        pass

    def resign(self):
        self.has_resigned = True


@pytest.fixture
def job(tmp_path, monkeypatch):
    return Watched(tmp_path, monkeypatch)


def test_a_stalled_batch_is_logged_once_with_the_remedy(job):
    job.running = [None, 7]
    job.run(300)
    [message] = job.log
    assert message.startswith("error: micro-batch 7 of events has made no progress for 120 s; ")
    assert "unsubscribe it and restart" in message


@pytest.mark.parametrize("events_wait", [True, False])
def test_progress_of_indexing_ends_its_own_stall_and_that_of_events_that_wait_for_it(job, monkeypatch, events_wait):
    progress, detector = job.progress, job.context.state.stalls
    job.running = [3, 7]
    monkeypatch.setattr(progress._changed, "wait", lambda seconds: progress.published(1, {0: progress.indexed[0] + 1}))
    for _ in range(4):
        job.run(100)
        if events_wait:
            progress.wait_for({0: progress.indexed[0] + 1}, 120)
        else:
            progress.published(1, {0: progress.indexed[0] + 1})
    assert detector.problem() == (None if events_wait else "micro-batch 7 of events has made no progress for 400 s")
    job.run(120)
    assert "of subscriptions" in detector.problem()
    assert "of events" in detector.problem()


@pytest.mark.parametrize(
    ("fault", "running", "limit", "words"),
    [
        ("silent_since", [], 10, "Spark's JVM has not answered"),
        ("blocked_since", [], 120, "the driver has been blocked"),
        ("stuck_since", [0], 120, "micro-batch 0 of subscriptions has made no progress"),
        ("stuck_since", [None, 7], 120, "micro-batch 7 of events has made no progress"),
    ],
)
def test_an_unhealthy_instance_gives_way_in_a_takeover_and_later(job, fault, running, limit, words):
    job.running = running
    setattr(job, fault, 0.0)
    with job.health.candidacy() as election:
        job.run(limit)
        assert not election.has_resigned
        job.run(2)
        assert election.has_resigned
    assert job.log[-1].startswith(f"warning: unhealthy, leaving the election for 10 s: {words}")


@pytest.mark.parametrize("others", [[], [LOADING], None], ids=["alone", "loading", "no brokers"])
def test_it_stays_until_a_standby_is_ready(job, others):
    job.silent_since, job.others = 0.0, others
    with job.health.candidacy() as election:
        job.run(600)
        assert not election.has_resigned
        job.others = [READY]
        job.run(6)
        assert election.has_resigned
    assert not job.context.stop.begin.called


def test_a_standby_with_a_silent_jvm_leaves_the_election_until_that_answers(job):
    job.context.state.take_role("standby")
    job.silent_since, job.others = 0.0, [ACTIVE]
    with job.health.candidacy() as election:
        job.run(50)
    assert (election.has_resigned, job.health.must_wait()) == (True, True)
    job.silent_since = None
    assert not job.health.must_wait()


def test_a_wait_outside_spark_or_between_short_stages_is_no_reason(job):
    """The driver waits like this for the brokers, and tasks are repeated like this for the schema registry."""
    job.running = [3, 7]
    with job.health.candidacy() as election:
        job.run(600)
        job.run(600, lambda: setattr(job, "stuck_since", job.now // 30 * 30))
    assert job.context.state.stalls.problem() is not None
    assert not election.has_resigned


def test_an_import_that_keeps_the_cores_from_the_events_is_no_reason_while_it_advances(job):
    def advance():
        job.progress.advance({0: 9})
        job.progress.activity = f"{job.now} read"

    job.running, job.stuck_since = [3, 7], 0.0
    with job.health.candidacy() as election:
        job.run(600, advance)
        job.run(119)
        assert not election.has_resigned
        job.run(5)
        assert election.has_resigned


@pytest.mark.parametrize("postponements", [{}, {1: "schema 7 is unavailable"}], ids=["first pass", "repeated"])
def test_tasks_that_work_are_no_reason_and_no_stall_unless_they_repeat_their_work(job, postponements):
    job.running, job.stuck_since, job.progress.postponements = [None, 7], 0.0, postponements
    with job.health.candidacy() as election:
        job.run(900, lambda: setattr(job, "steps", job.now // 100))
        assert not election.has_resigned
        assert (job.context.state.stalls.problem() is None) == (not postponements)
        job.run(125)
        assert election.has_resigned


def test_the_size_of_a_micro_batch_is_known_before_the_instance_gives_way(job):
    (offsets := job.context.checkpoint / "events" / "offsets").mkdir(parents=True)
    (offsets / "7").write_text('v1\n{}\n{"tocsin.events": {"0": 30, "1": 12}}')
    job.running = [None, 7]
    job.health.batches._prepared.events_output.committed = {0: 2}
    job.run(59)
    assert job.health.batches.find_stalled_batch() is None
    job.run(2)
    assert job.health.batches.find_stalled_batch() == StalledBatch(events=40, end=42)


def test_the_backoff_doubles_up_to_a_limit_and_is_reset_after_a_healthy_hour(job):
    def give_way():
        job.silent_since, job.others = job.now, [READY]
        with job.health.candidacy() as election:
            while not election.has_resigned:
                job.run(1)
        began, job.silent_since, job.others = job.now - 1, None, [ACTIVE]
        while job.health.must_wait():
            job.run(1)
        return job.now - began

    assert [give_way() for _ in range(8)] == [10, 20, 40, 80, 160, 320, 600, 600]
    job.run(3600)
    assert give_way() == 10


def test_the_backoff_ends_when_no_instance_is_active(job, monkeypatch):
    monkeypatch.setattr(health_watch, "FIRST_PAUSE", 600.0)
    job.silent_since = 0.0
    with job.health.candidacy():
        job.run(12)
    job.silent_since, job.others = None, []
    assert job.health.must_wait(), "the successor needs a moment to report"
    job.run(5)
    assert not job.health.must_wait()


def test_an_instance_that_does_not_recover_stops_with_the_cause(job):
    job.silent_since = 0.0
    with job.health.candidacy():
        job.run(70)
        assert not job.context.stop.begin.called
        job.run(2)
    job.jvm.kill_if_silent.assert_called_once_with()
    assert "not recovered: Spark's JVM has not answered for 71 s" in str(job.context.stop.begin.call_args.args[0])


@pytest.mark.skipif(not hasattr(time, "pthread_getcpuclockid"), reason="this system has no clocks for other threads")
def test_a_thread_is_blocked_only_while_it_does_not_run():
    watches, released, measured = [], threading.Event(), threading.Event()

    def work():
        watches.append(ThreadWatch())
        released.wait()
        while not measured.wait(0.01):
            pass

    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    wait_for(lambda: bool(watches) and watches[0].blocked_seconds() > 0.2, 30)
    released.set()
    wait_for(lambda: watches[0].blocked_seconds() < 0.2, 30)
    measured.set()
    thread.join()


def test_the_status_says_why_a_micro_batch_is_being_retried(tmp_path, monkeypatch):
    watched = Watched(tmp_path, monkeypatch)
    for reasons in ({1: "schema 7 is unavailable"}, {}):
        watched.progress.postponements = reasons
        watched.run(1)
        assert watched.context.state.output_delays == list(reasons.values())


@pytest.mark.parametrize("is_scheduled", [False, True])
def test_an_open_transaction_is_no_stall_until_it_hangs_and_never_causes_a_takeover(job, monkeypatch, is_scheduled):
    monkeypatch.setattr(acknowledged, "time", SimpleNamespace(monotonic=lambda: job.now))
    state, awaited = job.context.state, acknowledged.OpenTransaction("subscriptions", {1: 40}, since=0.0)
    job.running, job.context.available_now = [None, 7], is_scheduled
    state.enter("matching", ready=True)
    with job.health.candidacy() as election:
        job.run(15 * 60, lambda: job.progress.note_transaction(awaited))
        assert (state.health().alive, state.health().output_delays) == (True, [awaited.describe()])
        job.run(5 * 60, lambda: job.progress.note_transaction(awaited))
    assert (state.health().alive, election.has_resigned) == (False, False)
    assert "kafka-transactions.sh --bootstrap-server BROKER abort" in state.health().state
    assert job.context.stop.begin.call_count == is_scheduled
    assert [line.partition(":")[0] for line in job.log] == ["warning", *["error"] * (not is_scheduled)]
    job.progress.note_transaction(None)
    job.run(1)
    assert (state.health().alive, state.health().output_delays) == (True, [])


def test_a_fallback_shows_in_the_log_the_status_and_a_metric(job):
    def read_metric():
        return job.context.instruments.registry.get_sample_value("tocsin_commit_fallback", {"cause": "login"})

    job.fallback.begin(Failure("login", "ssl.ca.location failed"))
    job.run(3)
    [delay] = job.context.state.output_delays
    assert "ssl.ca.location failed" in delay
    assert (job.log, read_metric()) == ([f"warning: {delay}"], 1)
    job.fallback.forget()
    job.run(1)
    assert (job.context.state.output_delays, read_metric()) == ([], 0)
