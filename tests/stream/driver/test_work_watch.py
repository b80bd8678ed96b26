"""Tasks that read, are throttled or match make progress, and those that do none of it do not."""

from types import SimpleNamespace

import msgspec
import pytest

from tests.support.stream.fan_out import event_records, task  # noqa: F401 (a fixture)
from tocsin.stream.driver.work_watch import WorkWatch
from tocsin.stream.workers.matcher import MatchRun, run_batches
from tocsin.stream.workers.task_progress import Work, read_work


@pytest.fixture
def poll(tmp_path):
    spark = SimpleNamespace()
    watch = WorkWatch(spark, ["run"], str(tmp_path), 120)

    def run(stages, fetching=()):
        """Return whether a poll finds progress, given the running stages and those that are fetching."""
        spark.running_stages = lambda _: dict.fromkeys(stages, 0.0)
        spark.fetching, steps = lambda: set(fetching), watch.steps
        watch.poll()
        return watch.steps > steps

    return run


def test_a_stage_makes_progress_while_it_fetches(poll):
    assert [poll({1}, fetching) for fetching in ([1], [1], [1], [])] == [False, True, True, False]


def test_other_stages_do_not_hide_one_that_is_stuck(poll):
    assert not any(poll({1, stage}, fetching=[stage]) for stage in range(2, 6))


def test_a_task_that_matches_makes_progress_and_leaves_no_file(poll, tmp_path, task):  # noqa: F811
    spool = msgspec.structs.replace(task.spool, folder=str(tmp_path))
    reporting = msgspec.structs.replace(task, spool=spool, report_seconds=0.0, boundary_events=1)
    poll({1})
    assert sum(poll({1}) for _ in run_batches(MatchRun(reporting), iter([event_records().slice(0, 3)]))) == 3
    assert read_work(str(tmp_path)) == Work()
