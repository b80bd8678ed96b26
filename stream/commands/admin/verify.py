"""``tocsin verify``: compare the index's matches for real events with brute-force evaluation."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any

import typer

from tocsin.schemas.errors import TocsinError
from tocsin.stream.commands.support.open_index import IndexOption, VersionOption, open_snapshot
from tocsin.stream.commands.support.options import (
    ConfigOption,
    JsonOption,
    RecordsOption,
    SetOption,
    lower_priority,
    print_message,
    printable,
    write_line,
)
from tocsin.stream.commands.support.oracle_check import compare_with_oracle
from tocsin.stream.common.console import console
from tocsin.stream.common.exit_codes import FAILURE
from tocsin.stream.common.wording import format_count, format_score

if TYPE_CHECKING:
    from tocsin.index.search.reader import Snapshot
    from tocsin.index.tools.verify import Difference, VerificationReport
    from tocsin.stream.commands.support.sample import Sample

SHOWN_DIFFERENCES = 5
SHOWN_BYTES = 300


def verify(
    context: typer.Context,
    events_file: Annotated[
        str | None,
        typer.Argument(metavar="EVENTS.jsonl", help="File of events; - for stdin. Default: the events topic."),
    ] = None,
    sample: Annotated[int, typer.Option(min=1, metavar="N", help="Number of events to match.")] = 50,
    seconds: Annotated[
        float | None, typer.Option(min=0, metavar="SECONDS", help="Time limit for the comparison.")
    ] = None,
    seed: Annotated[int, typer.Option(min=0, metavar="N", help="Seed for sampling and comparison order.")] = 0,
    json: JsonOption = False,
    index: IndexOption = None,
    version: VersionOption = None,
    config: ConfigOption = None,
    overrides: SetOption = None,
    records: RecordsOption = None,
) -> None:
    """Compare the index's matches for real events with brute-force evaluation of every subscription.

    The comparison covers which subscriptions match, their scores and the order of each event's top matches. The command
    is read-only, runs at the lowest priority and is safe while the job is running.

    The exit code is 0 if nothing differs. Otherwise it is 1, and the differences are explained.
    """
    lower_priority()
    settings, snapshot = open_snapshot(context, index, version, config, overrides)
    from tocsin.stream.commands.support.sample import sample_of_file, sample_of_topic

    if events_file is None:
        chosen = sample_of_topic(settings, sample)
    else:
        chosen = sample_of_file(events_file, settings, sample, seed, records)
    if chosen.refused:
        print_message(f"skipped {format_count(chosen.refused, 'record')} that the job would reject")
    if not chosen.events:
        raise TocsinError("there are no events to match; pass a file of events, or publish some")
    report = compare_with_oracle(snapshot, chosen.events, seed, seconds)
    if json:
        _print_json(snapshot, chosen, report)
    else:
        _print_report(snapshot, chosen, report)
    if report.differing:
        raise typer.Exit(FAILURE)


def _print_report(snapshot: Snapshot, chosen: Sample, report: VerificationReport) -> None:
    shown = console()
    partial = "" if report.complete else f" of {snapshot.stats.subscriptions:,} (time limit reached)"
    scope = (
        f"{format_count(len(chosen.events), 'event')} × {format_count(report.subscriptions, 'subscription')}{partial}"
    )
    matches = f"{report.matches:,} match{'' if report.matches == 1 else 'es'}"
    verdict = format_count(report.differing, "difference") if report.differing else "no difference"
    shown.print(
        f"version {snapshot.version}: {scope}: {matches}, [{'red' if report.differing else 'green'}]{verdict}[/]",
        markup=True,
        soft_wrap=True,
    )
    for difference in report.differences[:SHOWN_DIFFERENCES]:
        _print_difference(snapshot, chosen, difference)
    if report.differing > SHOWN_DIFFERENCES:
        shown.print(f"and {report.differing - SHOWN_DIFFERENCES:,} more; --json shows them")


def _print_difference(snapshot: Snapshot, chosen: Sample, difference: Difference) -> None:
    from tocsin.index.explain.explanation import explain
    from tocsin.stream.commands.support.render import print_explanation

    shown = console()
    shown.print()
    shown.print(f"{_describe(difference)}, for the event", style="red", soft_wrap=True)
    body = chosen.bodies[difference.event].decode(errors="replace")
    short = body if len(body) <= SHOWN_BYTES else f"{body[:SHOWN_BYTES]}… ({len(body):,} characters)"
    shown.print(f"  {chosen.names[difference.event]}: {printable(short)}", soft_wrap=True)
    subscription = snapshot.get(difference.id)
    if subscription is not None:
        print_explanation(shown, explain(subscription, chosen.events[difference.event]))


def _describe(difference: Difference) -> str:
    from tocsin.index.reference.oracle import as_score

    def describe_score(points: int | None) -> str:
        return "no match" if points is None else f"a match with score {format_score(as_score(points))}"

    found, expected = describe_score(difference.found), describe_score(difference.expected)
    if difference.expected_rank is not None:
        rank = "none" if difference.found_rank is None else str(difference.found_rank)
        return f"{printable(difference.id)}: the index gives rank {rank}, its score implies {difference.expected_rank}"
    return f"{printable(difference.id)}: the index gives {found}, brute force gives {expected}"


def _print_json(snapshot: Snapshot, chosen: Sample, report: VerificationReport) -> None:
    import msgspec

    content = {
        "version": snapshot.version,
        "events": len(chosen.events),
        "refused": chosen.refused,
        "subscriptions": report.subscriptions,
        "complete": report.complete,
        "matches": report.matches,
        "differing": report.differing,
        "differences": [_to_dict(snapshot, chosen, difference) for difference in report.differences],
    }
    write_line(msgspec.json.encode(content))


def _to_dict(snapshot: Snapshot, chosen: Sample, difference: Difference) -> dict[str, Any]:
    from tocsin.index.explain.explanation import explain
    from tocsin.index.explain.json_output import explanation_to_dict

    subscription = snapshot.get(difference.id)
    event = chosen.events[difference.event]
    return {
        "event": chosen.names[difference.event],
        "subscription": difference.id,
        "expected": _score(difference.expected),
        "found": _score(difference.found),
        "expected_rank": difference.expected_rank,
        "found_rank": difference.found_rank,
        "explanation": None if subscription is None else explanation_to_dict(explain(subscription, event)),
    }


def _score(points: int | None) -> float | None:
    from tocsin.index.reference.oracle import as_score

    return None if points is None else as_score(points)
