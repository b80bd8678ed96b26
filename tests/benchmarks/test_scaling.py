"""The ceilings follow from the costs, and the meter tells a job's threads apart."""

import subprocess
import sys
import textwrap

import pytest

from benchmarks.scaling import run
from benchmarks.scaling.job import Layout
from benchmarks.scaling.meter import ALERTS, PYTHON, Meter
from benchmarks.scaling.report import Cost, Scaling, event_ceiling, format_ceilings
from benchmarks.support.results import VARIABLE


def scaling_with(partition, notification):
    batches = [Cost("micro-batch", Layout(n), [0.1 + n * partition, 0, 0, 0, 0]) for n in (4, 16, 64)]
    return Scaling("", [*batches, Cost("notification", Layout(64), [notification / 2, notification / 2, 9, 0, 9])])


def test_the_ceiling_is_the_rate_of_the_micro_batch_that_the_job_settles_on():
    rate, cause = event_ceiling(scaling_with(0.005, 1e-6), Layout(16))
    assert (rate, cause) == (pytest.approx((2 - 0.18) / 1e-5 / 2, rel=0.01), "notifications")
    rate, cause = event_ceiling(scaling_with(0.02, 1e-6), Layout(256))
    assert (rate, cause) == (pytest.approx((6.4 - 5.22) / 1e-5 / 6.4, rel=0.01), "partitions")


def test_no_ceiling_exceeds_its_cores_or_rests_on_noise():
    assert event_ceiling(scaling_with(0.005, 1e-7), Layout(16)) == (pytest.approx(151_000, rel=0.01), "the cores")
    assert event_ceiling(scaling_with(0.005, 1e-8), Layout(16)) is None


@pytest.mark.parametrize(("notification", "rows"), [(1e-6, 3), (1e-9, 1)])
def test_a_mode_has_a_row_only_if_its_cost_is_measurable(notification, rows):
    def cost(item, layout, seconds):
        return Cost(item, layout, [seconds, 0, 0, 0, 0])

    tasks, sharded = Layout(16), Layout(16, shards=4)
    others = "alert", "new subscription", "replaced subscription", "subscription of a first load"
    costs = [
        *(cost("micro-batch", layout, 0.1) for layout in (Layout(4), tasks, sharded)),
        *(cost("notification", layout, notification) for layout in (tasks, sharded)),
        cost("notification", Layout(16, "driver"), 1e-6),
        *(cost(item, tasks, 1e-5) for item in others),
    ]
    assert format_ceilings(Scaling("", costs)).count("| Events/s") == rows


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
def test_the_time_of_the_alert_stage_is_not_the_drivers():
    program = """
        import sys, threading, time
        def work(seconds):
            end = time.thread_time() + seconds
            while time.thread_time() < end:
                pass
        def stage():
            with open("/proc/thread-self/comm", "w") as name:
                name.write("tocsin-alert-stage")
            work(0.3)
            print(flush=True)
            sys.stdin.read()
        work(0.1)
        threading.Thread(target=stage).start()
    """
    command = [sys.executable, "-S", "-c", textwrap.dedent(program)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        seconds = Meter(process.pid).read()
    assert 0.3 <= seconds[ALERTS] < 0.4
    assert 0.1 <= seconds[PYTHON] < 0.3


@pytest.mark.exhaustive
def test_a_trial_prints_every_ceiling(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv(VARIABLE, str(tmp_path))
    monkeypatch.setattr(run, "FILE", tmp_path / "scaling.json")
    run.main(["--scale", "0.02"])
    assert "| Replacements/s |" in capsys.readouterr().out.partition("**extrapolated**")[2]
