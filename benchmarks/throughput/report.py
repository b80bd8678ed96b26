"""The stored figures of the throughput benchmark, and their tables."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from benchmarks.support.tables import format_table

PRESENT = "Tocsin"

COLUMNS = {
    "many": "Library, large blocks",
    "small_many": "Library, 32 at a time",
    "single": "Library, one event",
    "matches": "Worker, to matches",
    "notifications": "Worker, to notifications",
    "small_matches": "Worker, to matches, 32 at a time",
    "small_notifications": "Worker, to notifications, 32 at a time",
}


class Row(msgspec.Struct, frozen=True):
    """One contender on one workload.

    Attributes
    ----------
    matches, different
        Its matches over all events, and the number that only it or only the present code has.
    microseconds
        CPU time per event, by case.
    megabytes
        The resident memory of its process after the rounds. A JVM's includes its whole heap of fixed size.
    load_seconds
        The CPU time to parse and index the rules.
    thread_speed_up
        The throughput of two threads that share a matcher, relative to one, in large blocks.
    """

    workload: str
    subscriptions: int
    events: int
    contender: str
    matches: int
    different: int
    microseconds: dict[str, float]
    megabytes: float
    processor: str
    load_seconds: float | None = None
    thread_speed_up: float | None = None


def format_tables(rows: Sequence[Row]) -> str:
    """Return the figures as a Markdown table, followed by a line for each difference in the answers."""
    header = ["Workload", "Matches per event", "Contender", *COLUMNS.values(), "Load, s", "Two threads", "Memory, MB"]
    lines = []
    for row in rows:
        first = [f"`{row.workload}`", _number(row.matches / row.events)] if row.contender == PRESENT else ["", ""]
        times = [_number(row.microseconds[case]) if case in row.microseconds else "–" for case in COLUMNS]
        others = ["–" if value is None else f"{value:.2f}" for value in (row.load_seconds, row.thread_speed_up)]
        lines.append([*first, row.contender, *times, *others, f"{row.megabytes:,.0f}"])
    notes = [
        f"{row.workload}: {row.contender} differs in {row.different:,} of {row.matches:,} matches"
        for row in rows
        if row.different
    ]
    table = format_table(header, lines, ["---", "--:", "---", *["--:"] * (len(COLUMNS) + 3)])
    return "\n".join(["CPU microseconds per event", "", table, *notes])


def _number(value: float) -> str:
    return f"{value:,.0f}" if value >= 10 else f"{value:.1f}"
