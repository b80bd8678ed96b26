"""Tasks that read, are throttled or match make progress, and those that do none of it do not."""

from types import SimpleNamespace

import msgspec
import pytest

from tests.stream.workers.test_fan_out import _events, task  # noqa: F401 (a fixture)
from tocsin.stream.driver import work_watch
from tocsin.stream.driver.work_watch import WorkWatch
from tocsin.stream.workers.matcher import MatchRun, run_batches
from tocsin.stream.workers.task_progress import Work, read_work


@pytest.fixture
def poll(tmp_path, monkeypatch):
    spark = SimpleNamespace(now=0.0)
    monkeypatch.setattr(work_watch, "time", SimpleNamespace(monotonic=lambda: spark.now))
    watch = WorkWatch(spark, str(tmp_path), 120)

    def run(records, fetching=()):
        """Return whether a poll finds progress, given the records of each stage and the stages that are fetching."""
        spark.records_read, spark.fetching, steps = lambda: records, lambda: set(fetching), watch.steps
        spark.now += 25
        watch.poll()
        return watch.steps > steps

    return run


def test_a_stage_that_reads_makes_progress(poll):
    assert [poll({1: records}) for records in (0, 5, 5, 9)] == [False, True, False, True]


def test_other_stages_do_not_hide_one_that_is_stuck(poll):
    assert not any(poll({1: 5, stage: stage}, fetching=[stage]) for stage in range(2, 6))


def test_a_wait_in_a_fetch_counts_for_a_minute_after_the_last_record(poll):
    found = [poll({1: records}, fetching=[1]) for records in (0, 0, 0, 0, 7, 7)]
    assert found == [False, True, True, False, True, True]


def test_a_task_that_matches_makes_progress_and_leaves_no_file(poll, tmp_path, task):  # noqa: F811
    spool = msgspec.structs.replace(task.spool, folder=str(tmp_path))
    reporting = msgspec.structs.replace(task, spool=spool, report_seconds=0.0, boundary_events=1)
    poll({1: 5})
    assert sum(poll({1: 5}) for _ in run_batches(MatchRun(reporting), iter([_events().slice(0, 3)]))) == 3
    assert read_work(str(tmp_path)) == Work()
