"""Measure what the guard against dropped markers costs the job.

Two jobs match the demo's flights (seed 2013), each on a broker of its own. One is told that its brokers may drop
markers. They take turns at 1,000 events/s, and then at draining backlogs. The target for both ratios is at most 1.05.

Command: ``python -m benchmarks.marker_guard [--subscriptions 20000] [--events 300000] [--rounds 6]``
"""

import sys
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from statistics import median

import numpy as np
from rich.console import Console

from benchmarks.backlog.trial import RATE
from benchmarks.harness.flights import RunningJob, flights, running_job, take_turns
from benchmarks.support import command
from benchmarks.support.samples import format_spread
from tocsin.stream.base.config.settings import Settings

WARM_UP_SECONDS, ROUND_SECONDS = 45.0, 15.0

JOB = """
from tocsin.stream.apps.cli.main import main
from tocsin.stream.kafka.markers.releases import Releases
Releases.may_drop_markers = lambda self: {is_guarded}
main()
"""


def main() -> None:
    """Run the benchmark and print the figures."""
    parser = command.parser("benchmarks.marker_guard", __doc__)
    parser.add_argument("--subscriptions", type=command.count, default=20_000, help="number of subscriptions (20,000)")
    parser.add_argument("--events", type=command.count, default=300_000, help="events of a backlog (300,000)")
    parser.add_argument("--rounds", type=command.count, default=6, help="number of rounds (6)")
    parser.add_argument("--set", nargs="*", default=["job.top=10"], help="settings of both jobs (job.top=10)")
    options, console = parser.parse_args(), Console()
    workload = flights(options.subscriptions, console)
    with ExitStack() as stack:
        jobs = {}
        for is_guarded in (False, True):

            def program(_: Settings, folder: Path, code: str = JOB.format(is_guarded=is_guarded)) -> list[str]:
                return [sys.executable, "-P", "-c", code, "run", "--config", str(folder / "tocsin.toml")]

            started = running_job(workload, options.subscriptions, console, *options.set, command=program)
            jobs[is_guarded] = job = stack.enter_context(started)
            _time_latency(job, WARM_UP_SECONDS)
        _compare("p50, ms", jobs, options.rounds, lambda job: _time_latency(job, ROUND_SECONDS))
        for job in jobs.values():
            job.clock.close()
            job.drain(options.events)  # to warm up
        _compare("A backlog, ms", jobs, options.rounds, lambda job: 1000 * job.drain(options.events).seconds)


def _time_latency(job: RunningJob, seconds: float) -> float:
    interval = job.load.steady(RATE, seconds)
    job.job.await_lag(0)
    return float(np.percentile(job.clock.latencies(*interval), 50))


def _compare(title: str, jobs: dict[bool, RunningJob], rounds: int, measure: Callable[[RunningJob], float]) -> None:
    samples: dict[bool, list[float]] = {False: [], True: []}
    take_turns(jobs, rounds, lambda is_guarded: samples[is_guarded].append(measure(jobs[is_guarded])))
    without, guarded = samples[False], samples[True]
    ratio = median(guarded) / median(without)
    print(f"{title}: {format_spread(without)} without the guard, {format_spread(guarded)} with it; ratio {ratio:.3f}")


if __name__ == "__main__":
    command.run(main)
