"""Measure what alert policies cost: in the whole job, and in the alert stage as its state grows.

Job: each event matches 10 of the subscriptions, without a top-k limit. In alternate rounds all subscriptions have a
cooldown, which suppresses nine of ten matches. A round measures the latency at 1,000 events/s, and then drains a
backlog until its last notification is committed.

Stage: 10,000 subscriptions with a cooldown, and 10 matches per event on random known keys (seed 1). The time per match
includes decoding and merging the log's messages, and is the best of five rounds. The restart reads a snapshot.

Command: ``python -m benchmarks.alerts [--rounds 3] [--keys 100000 10000000]``
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import median

import msgspec
from rich.console import Console

from benchmarks.alerts.job import JobRound, measure_job
from benchmarks.alerts.state import StateRow, measure_state
from benchmarks.support import command
from benchmarks.support.results import RESULTS, require_folder, write_json
from benchmarks.support.tables import format_number, format_table
from benchmarks.support.timing import processor


class AlertResults(msgspec.Struct, frozen=True):
    """The stored figures."""

    processor: str
    subscriptions: int
    rounds: list[JobRound]
    states: list[StateRow]


def main(argv: Sequence[str] | None = None) -> None:
    """Run the benchmark, print the tables and store the figures in ``benchmarks/results``."""
    parser = command.parser("benchmarks.alerts", __doc__)
    parser.add_argument("--subscriptions", type=command.count, default=100_000, help="of the job (100,000)")
    parser.add_argument("--backlog", type=command.count, default=300_000, help="events of a backlog (300,000)")
    parser.add_argument("--seconds", type=command.count, default=12, help="of each steady load (12)")
    parser.add_argument("--rounds", type=command.count_or_none, default=3, help="of the job; 0 skips it (3)")
    parser.add_argument("--keys", type=command.count, nargs="*", default=[100_000, 10_000_000], help="of the stage")
    options = parser.parse_args(argv)
    require_folder()
    console, states, rounds = Console(), list[StateRow](), list[JobRound]()
    for keys in options.keys:
        console.print(f"stage, {keys:,} keys")
        states.append(measure_state(keys))
    if options.rounds:
        rounds += measure_job(options.subscriptions, options.backlog, options.seconds, options.rounds, console)
    results = AlertResults(processor(), options.subscriptions, rounds, states)
    write_json(RESULTS / "alerts.json", results)
    print(format_results(results))


def format_results(results: AlertResults) -> str:
    """Return the tables. The job's figures are medians, with the range over the rounds."""

    def spread(values: list[float]) -> str:
        return f"{format_number(median(values))} ({format_number(min(values))} to {format_number(max(values))})"

    jobs = [
        (name, spread([one.events_per_second for one in own]), spread([one.p50 for one in own]))
        for name, wanted in (("without policies", False), ("all with a cooldown", True))
        if (own := [one for one in results.rounds if one.has_policies == wanted])
    ]
    states = [list(map(format_number, msgspec.structs.astuple(row))) for row in results.states]
    job_header = [f"{results.subscriptions:,} subscriptions", "backlog, events/s", "p50 latency, ms"]
    return "\n".join(
        [
            format_table(job_header, jobs, ["---", "--:", "--:"]),
            format_table(["keys", "µs per match", "bytes per key", "restart, s"], states, ["--:"] * 4),
        ]
    )
