"""Measure the whole job: its start, its latency, how fast it drains a backlog, and what it costs while idle.

Workloads: ``flights`` has the demo's flights (seed 2013) and generated subscriptions, for each value of ``--top``.
``many`` and ``few`` have event patterns without ranges, with 12.5 and 0.12 matches per event. Their output is checked.

Each contender gets its own broker and job on this machine: the job in each commit mode, a release, and either an empty
Spark pipeline or, for the patterns, event-ruler in Kafka Streams. The latency is measured at 1,000 events/s: in the
first half minute, and again after a warm-up of five minutes, in which each JVM compiles its code. The job then drains
backlogs, while no generator or consumer runs.

Command: ``python -m benchmarks.backlog [--workload flights many few] [--contenders driver auto 0.5.0 streams]``
"""

from __future__ import annotations

import argparse
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from statistics import median
from typing import NamedTuple

import msgspec
import numpy as np
from rich.console import Console

from benchmarks.backlog.patterns import MATCHING_SHARES, OutputCheck, patterns
from benchmarks.backlog.streams_peer import peer_command
from benchmarks.harness.empty_pipeline import pipeline_command
from benchmarks.harness.flights import flights, running_job
from benchmarks.harness.job import Command
from benchmarks.support import command, tables
from benchmarks.support.releases import RELEASES, check_out
from benchmarks.support.results import RESULTS, require_folder, write_json
from benchmarks.support.samples import Samples, format_median, format_rounded, format_spread, mark_noise
from benchmarks.support.timing import processor
from tocsin.stream.apps.demo.workload import Workload

RATE = 1_000
WARM_UP_EVENTS, WARM_UP_SECONDS = 150_000, 300.0
COLD_SHARE = 0.1
"""The part of the warm-up that gives the cold latency."""

UPDATES = PAUSES = 15
MODES = ("driver", "tasks", "auto")
EMPTY, STREAMS = "empty", "streams"
FLIGHTS = "flights"

PATTERN_SETTINGS = ("job.top=0", "topics.partitions=4", "job.metrics_interval_seconds=5")
"""Apart from the partitions, these restore the defaults of the job."""


class Effort(NamedTuple):
    """The size of a run: its subscriptions, the events of a backlog, the seconds of a steady load, and the rounds.

    ``warm_up`` is the duration of the steady load before the rounds.
    """

    subscriptions: int
    events: int
    seconds: float
    rounds: int
    warm_up: float = WARM_UP_SECONDS


class Row(msgspec.Struct, frozen=True):
    """The figures of one job, with a value for each round.

    Attributes
    ----------
    contender
        `EMPTY`, `STREAMS`, a value of ``job.commit``, or a release.
    cpu_microseconds
        CPU time per event of the backlog, by kind of process.
    p50, p99
        The latency under the steady load, in milliseconds.
    update_milliseconds
        The latency of an event that directly follows a new subscription, in an otherwise idle job.
    worker_megabytes
        The private memory of the largest worker, after the backlog.
    megabytes
        The memory of all the job's processes at that time.
    start_seconds
        The time from the start of the process to the first notification, with the subscriptions' first load.
    pause_milliseconds
        The latency of the first event after a pause.
    idle_percent
        The share of a core that the job and the broker use without any records.
    matches
        The matches per event, if the output was checked.
    cold_p50
        The median latency at the beginning of the warm-up, in milliseconds.
    """

    contender: str
    top: int
    events_per_second: Samples
    cpu_microseconds: dict[str, Samples]
    p50: Samples
    p99: Samples
    update_milliseconds: Samples
    worker_megabytes: float
    megabytes: float = 0.0
    start_seconds: float = 0.0
    pause_milliseconds: Samples = []
    idle_percent: Samples = []
    matches: float = 0.0
    cold_p50: float = 0.0


def main(argv: Sequence[str] | None = None) -> None:
    """Run the benchmark, print the tables and store the figures in ``benchmarks/results``."""
    options = _parse_options(argv)
    require_folder()
    console, rows = Console(), list[Row]()
    effort = Effort(options.subscriptions, options.events, options.seconds, options.rounds, options.warm_up)
    for name in options.workload:
        if name == FLIGHTS:
            measured = measure_flights(options.contenders, options.top, effort, console)
        else:
            measured = measure_patterns(name, options.contenders, effort, console)
        first = len(rows)
        for row in measured:
            rows.append(row)
            write_json(RESULTS / "backlog.json", {"processor": processor(), **effort._asdict(), "rows": rows})
        if own := rows[first:]:
            print(format_table(own) if name == FLIGHTS else format_comparison(own))


def measure_flights(contenders: Sequence[str], tops: Sequence[int], effort: Effort, console: Console) -> Iterator[Row]:
    """Measure the contenders that can run the demo's flights."""
    workload = flights(effort.subscriptions, console)
    jobs = [(contender, top) for top in tops for contender in contenders if contender not in (EMPTY, STREAMS)]
    for contender, top in [*([(EMPTY, 0)] if EMPTY in contenders else []), *jobs]:
        yield measure_job(workload, contender, top, effort, console)


def measure_patterns(name: str, contenders: Sequence[str], effort: Effort, console: Console) -> Iterator[Row]:
    """Measure the contenders that match, on a workload of event patterns."""
    workload = patterns(name, effort.subscriptions)
    check = OutputCheck(workload)
    for contender in contenders:
        if contender != EMPTY:
            yield measure_job(workload, contender, 0, effort, console, check)


def measure_job(
    workload: Workload, contender: str, top: int, effort: Effort, console: Console, check: OutputCheck | None = None
) -> Row:
    """Start one contender, measure it and stop it."""
    console.print(f"{contender}, top {top}" if top else contender)
    programs: dict[str, Command] = {EMPTY: pipeline_command, STREAMS: partial(peer_command, workload.subscriptions)}
    program = programs.get(contender)
    release = None if program or contender in MODES else check_out(RELEASES.get(contender, contender))
    settings = [f"job.top={top}"] if check is None else [*PATTERN_SETTINGS]
    settings += [f"job.commit={contender}"] if contender in MODES else []
    with running_job(workload, effort.subscriptions, console, *settings, release=release, command=program) as bench:
        start = bench.time_start()
        cold = bench.load.steady(RATE, COLD_SHARE * effort.warm_up)
        bench.load.burst(min(WARM_UP_EVENTS, effort.events))
        bench.job.await_lag(0)
        bench.load.steady(RATE, (1 - COLD_SHARE) * effort.warm_up)
        intervals = [bench.load.steady(RATE, effort.seconds) for _ in range(effort.rounds)]
        bench.job.await_lag(0)
        time.sleep(1)  # let the last notifications arrive
        p50, p99 = np.array([np.percentile(bench.clock.latencies(*one), [50, 99]) for one in intervals]).T.tolist()
        pauses = bench.time_pauses(PAUSES)
        drains = [bench.drain(effort.events) for _ in range(effort.rounds)]
        worker_bytes = max((worker.memory_full_info().uss for worker in bench.workers()), default=0)
        megabytes = bench.megabytes()
        if check is not None:
            check.compare_records(bench)
            check.compare_count(bench)
        idle = [bench.measure_idle(effort.seconds / 2) for _ in range(effort.rounds)]
        updates = [] if program else bench.time_updates(UPDATES)
    cpu = {kind: [1e6 * one.cpu_seconds[kind] / effort.events for one in drains] for kind in drains[0].cpu_seconds}
    return Row(
        contender,
        top,
        events_per_second=[effort.events / one.seconds for one in drains],
        cpu_microseconds=cpu,
        p50=p50,
        p99=p99,
        update_milliseconds=updates,
        worker_megabytes=worker_bytes / 1e6,
        megabytes=megabytes,
        start_seconds=start,
        pause_milliseconds=pauses,
        idle_percent=idle,
        matches=0.0 if check is None else check.matches_per_event,
        cold_p50=float(np.median(bench.clock.latencies(*cold))),
    )


def compare_rows(rows: Sequence[Row], show: Callable[[Samples], str]) -> list[list[str]]:
    """Return each row's throughput, p50 and p99, marked where they are within the noise of another row."""
    figures = [(row.events_per_second, row.p50, row.p99) for row in rows]
    return [
        [mark_noise(own, (other[n] for other in figures if other is not row), show(own)) for n, own in enumerate(row)]
        for row in figures
    ]


def format_table(rows: Sequence[Row]) -> str:
    """Return the figures as a Markdown table."""
    kinds = " / ".join(rows[0].cpu_microseconds)
    header = [
        "Job",
        "Backlog, events/s",
        "p50, ms",
        "p99, ms",
        "After an update, ms",
        f"CPU, µs: {kinds}",
        "Worker, MB",
    ]
    lines = [
        [
            "Empty Spark pipeline" if row.contender == EMPTY else f"Top {row.top}, `{row.contender}`",
            *cells,
            format_median(row.update_milliseconds) if row.update_milliseconds else "–",
            " / ".join(f"{median(samples):.0f}" for samples in row.cpu_microseconds.values()),
            f"{row.worker_megabytes:,.0f}",
        ]
        for row, cells in zip(rows, compare_rows(rows, format_spread), strict=True)
    ]
    return tables.format_figures(header, lines)


def format_comparison(rows: Sequence[Row]) -> str:
    """Return the figures of one workload of patterns as a Markdown table."""
    header = [f"{format_rounded(rows[0].matches)} matches per event", "Backlog, events/s", "p50, ms", "p99, ms"]
    header += ["Cold p50, ms", "After a pause, ms", "Idle, % of a core", "Start, s", "Memory, MB"]
    names = {STREAMS: "Kafka Streams"} | {mode: f"Tocsin, `{mode}`" for mode in MODES}
    lines = [
        [
            names.get(row.contender, f"Tocsin {row.contender}, `driver`"),
            *cells,
            format_rounded(row.cold_p50) if row.cold_p50 else "–",
            *map(format_median, (row.pause_milliseconds, row.idle_percent)),
            *map(format_rounded, (row.start_seconds, row.megabytes)),
        ]
        for row, cells in zip(rows, compare_rows(rows, format_spread), strict=True)
    ]
    return tables.format_figures(header, lines)


def _parse_options(argv: Sequence[str] | None) -> argparse.Namespace:
    parser = command.parser("benchmarks.backlog", __doc__)
    parser.add_argument("--workload", nargs="+", choices=[FLIGHTS, *MATCHING_SHARES], default=[FLIGHTS])
    parser.add_argument("--subscriptions", type=command.count, default=100_000)
    parser.add_argument("--top", type=command.count, nargs="+", default=[1, 10], help="values of job.top")
    parser.add_argument(
        "--contenders",
        nargs="+",
        default=[EMPTY, STREAMS, [*RELEASES][-1], *MODES],
        help=f"values of job.commit, releases or commits, {EMPTY} and {STREAMS} (default: all, with the last release)",
    )
    parser.add_argument("--events", type=command.count, default=600_000, help="size of a backlog")
    parser.add_argument("--seconds", type=command.amount, default=10.0, help="of each steady load")
    parser.add_argument("--warm-up", type=command.amount, default=WARM_UP_SECONDS, help="seconds of steady load")
    parser.add_argument("--rounds", type=command.count, default=3)
    return parser.parse_args(argv)
