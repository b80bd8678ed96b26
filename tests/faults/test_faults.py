"""Faults under load lose, duplicate and corrupt no notification, and never stall the job."""

import pytest

from tests.faults.attempt_faults import ATTEMPT_FAULTS
from tests.faults.faults import DISK, FAULTS
from tests.faults.run import run
from tests.faults.takeover_faults import TAKEOVER_FAULTS
from tests.faults.world import CUT_OFF, TASK_FAULTS

RESTARTS = {"driver killed", "power cut", "failpoint", "driver asleep", DISK}
"""The faults that cost a start of Spark."""


def assert_survives(kinds, folder, commit, shards=1, standby=False):
    report = run(len(kinds), 6, sorted(kinds), folder, commit=commit, shards=shards, policies=True, standby=standby)
    assert report.total.examples == []
    assert report.good, [*report.reasons, *report.ratification()]
    assert set(report.faults) == set(kinds) - report.skipped.keys()
    assert report.total.right > 1_000


@pytest.mark.exhaustive
def test_a_committing_driver_survives_faults_of_the_workers_the_broker_and_the_disk(tmp_path):
    """The chains of kills in tests/e2e cover the other restarts."""
    assert_survives(FAULTS.keys() - RESTARTS - {*TASK_FAULTS, *ATTEMPT_FAULTS} | {DISK}, tmp_path, "driver")


def test_committing_tasks_survive_faults_of_their_attempts(tmp_path):
    assert_survives({*TASK_FAULTS, *ATTEMPT_FAULTS}, tmp_path, "tasks")


@pytest.mark.exhaustive
def test_the_driver_takes_over_from_executors_that_are_cut_off(tmp_path):
    assert_survives({CUT_OFF, *TASK_FAULTS}, tmp_path, "auto")


@pytest.mark.exhaustive
def test_committing_tasks_survive_resets_and_a_takeover(tmp_path):
    """Without load, tests/stream/commit/test_task_commits.py fences tasks."""
    assert_survives({"connections reset", "driver asleep"}, tmp_path, "tasks")


@pytest.mark.exhaustive
def test_a_committing_driver_survives_the_other_faults(tmp_path):
    assert_survives(RESTARTS - {DISK} | ATTEMPT_FAULTS.keys(), tmp_path, "driver")


@pytest.mark.exhaustive
@pytest.mark.parametrize(("commit", "shards"), [("driver", 2), ("tasks", 2), ("auto", 1), ("auto", 2)])
def test_the_other_modes_survive_workers_that_outlive_their_tasks(tmp_path, commit, shards):
    assert_survives(ATTEMPT_FAULTS, tmp_path, commit, shards)


@pytest.mark.exhaustive
def test_a_job_with_a_standby_survives_every_kind_of_takeover(tmp_path):
    assert_survives(TAKEOVER_FAULTS, tmp_path, "alternating", standby=True)
