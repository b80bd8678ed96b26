"""The events and keys of a removed policy leave the alert log, however slowly it grows."""

import threading

import pytest

from tests.support.stream.committed_records import committed
from tests.support.stream.kills import Killed
from tocsin.schemas.errors import TocsinError
from tocsin.stream.alerts import stage
from tocsin.stream.base.config.query_names import alert_topic_of

MARK = "marked.person@mail.example"
SILENCE = {"filter": "x = 1", "alert": {"per": "mail", "silence": "30d"}}


def log_of(job):
    job.run.settle()
    return committed(job.settings, alert_topic_of(job.settings))


def has_mark(job):
    return any(MARK.encode() in record.value() for record in log_of(job))


def snapshots_of(job):
    return {record.key() for record in log_of(job) if record.key().startswith(b"snapshot:")}


def end_round(job, minute):
    job.run.feed._marked_at -= 3600  # as if the job had been idle
    job.run.advance(minute)


@pytest.fixture
def job(job_with):
    """A job past the trimming of its start, whose log has a match."""
    job = job_with("job.include_event=true")
    job.subscribe({"gone": SILENCE, "stays": SILENCE | {"filter": "x = 2"}})
    job.start().advance(0)
    job.run.settle()
    job.publish(0, {"x": 1, "mail": MARK})
    job.publish(1, {"x": 2, "mail": "other"})
    job.run.batch()
    assert has_mark(job)
    return job


def test_a_start_trims_the_log_only_if_it_has_matches_or_removals(job):
    job.start().advance(0)
    assert (len(first := snapshots_of(job)), has_mark(job)) == (1, True), "the key is still watched"
    job.start().advance(0)
    assert snapshots_of(job) == first
    job.subscribe({"gone": None})
    job.start().advance(0)  # before the state's own compaction is due
    assert not has_mark(job)
    job.run.advance(31 * 24 * 60)
    assert job.statuses() == [("stays", 1, 0, "silent")]


def test_a_running_job_trims_the_log_even_after_its_last_policy_is_gone(job, monkeypatch):
    job.subscribe({"gone": None, "stays": None})
    for minute in (1, 5, 10):
        end_round(job, minute)
    assert (has_mark(job), job.run.feed._running.stage.log.state.keys) == (True, 0)
    monkeypatch.setattr(stage, "TRIM_SECONDS", 0)
    end_round(job, 11)
    assert not has_mark(job)


def test_matches_that_wait_postpone_the_trimming(job):
    job.subscribe({"gone": None})
    for mail in ("other", MARK, "other"):
        job.publish(0, {"x": 2, "mail": "other", "note": mail})
    job.start().batch({0: 3, 1: 1})
    assert (snapshots_of(job), has_mark(job)) == (set(), True)
    job.run.batch()
    assert not has_mark(job)


def test_a_stage_that_lags_leaves_no_older_snapshot_behind(job, monkeypatch):
    may_apply, apply = threading.Event(), stage.AlertStage._apply
    with monkeypatch.context() as patch:
        patch.setattr(stage.AlertStage, "_apply", lambda *given: may_apply.wait(60) and apply(*given))
        patch.setattr(stage, "MIN_SNAPSHOT_BYTES", 0)
        job.start()
        for changes in ({}, {"gone": None}, {}):
            job.subscribe(changes)
            job.publish(0, {"x": 3})
            job.run.batch()
        may_apply.set()
        assert (len(snapshots_of(job)), has_mark(job)) == (1, True)
    end_round(job, 1)
    assert (len(snapshots_of(job)), has_mark(job)) == (1, False)


def test_a_key_that_has_expired_leaves_the_snapshot(job_with):
    job = job_with()
    job.subscribe({"run": {"filter": "x = 1", "alert": {"per": "mail", "on_change": True}}})
    job.start()
    for x in (1, 0):
        job.publish(0, {"x": x, "mail": MARK})
    job.run.batch()
    job.start().advance(0)
    assert (len(snapshots_of(job)), has_mark(job)) == (1, True)
    job.start().advance(90 * 24 * 60)
    assert not has_mark(job)


def test_a_deletion_that_a_kill_has_prevented_is_made_up_for(job, monkeypatch):
    delete_records = stage.delete_records

    def kill_after_the_snapshot(settings, below):
        if below:
            raise Killed
        delete_records(settings, below)

    job.subscribe({"gone": None})
    with monkeypatch.context() as patch:
        patch.setattr(stage, "delete_records", kill_after_the_snapshot)
        job.start().advance(0)
        with pytest.raises(TocsinError, match="Killed"):
            job.run.settle()
    job.start().advance(0)
    assert not has_mark(job)


def test_a_job_that_may_not_delete_records_adds_no_snapshots(job, monkeypatch):
    def refuse(*_):
        raise TocsinError("no permission")

    monkeypatch.setattr(stage, "delete_records", refuse)
    monkeypatch.setattr(stage, "TRIM_SECONDS", 0)
    for minute in (1, 2):
        end_round(job, minute)
    assert (snapshots_of(job), job.run.log.count("warning: no permission")) == (set(), 1)
