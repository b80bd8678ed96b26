"""Samples events for the commands: at random from a file, or the latest from the events topic."""

from __future__ import annotations

import random
import time
from operator import itemgetter
from typing import TYPE_CHECKING

from tocsin.schemas.records import Event
from tocsin.stream.apps.cli.support.inputs.reader import BadRecord, RecordReader, decode_record, file_decoder
from tocsin.stream.apps.cli.support.inputs.source import Record
from tocsin.stream.apps.cli.support.json_lines import open_lines
from tocsin.stream.apps.cli.support.options import print_message, printable
from tocsin.stream.apps.preview.recent_events import POLL_TIMEOUT_SECONDS, Sample, sample_of_topic
from tocsin.stream.base.common.wording import format_count
from tocsin.stream.kafka.formats.decoding import Decoding

if TYPE_CHECKING:
    from tocsin.index.api.suspect_columns import Readers
    from tocsin.stream.base.config.settings import Settings

__all__ = ["POLL_TIMEOUT_SECONDS", "Sample", "report_skipped", "sample_of_file", "sample_of_topic"]

SHOWN_ERRORS = 5

NULL_NOTE = (
    "null in a file counts as a tombstone, because Kafka's console consumer prints one so; the job rejects a record "
    "with that text, which Debezium's ExtractNewRecordState can write without delete.tombstone.handling.mode=rewrite"
)


def sample_of_file(
    name: str,
    settings: Settings,
    size: int,
    seed: int,
    records: str | None = None,
    readers: Readers = (),
    text_columns: list[str] | None = None,
) -> Sample:
    """Draw a uniform reservoir sample from a file (``-`` for stdin). Events get the current time.

    The first invalid records are reported on stderr. ``records`` names the array of events in a JSON file.
    ``readers`` are the subscriptions that the sample is for.
    """
    rng = random.Random(seed)
    decode, is_tombstone = file_decoder(settings.events.format), Decoding(settings.events.format).is_tombstone
    options = time.time_ns() // 1000, settings.limits, settings.ignores_ranking
    chosen: list[tuple[int, Record, Event]] = []
    seen = refused = tombstones = nulls = 0
    with open_lines(name) as file:
        reader = RecordReader(file, settings.limits, text_columns=text_columns or (), records=records, readers=readers)
        for record in reader:
            try:
                event = decode_record(record, lambda value: decode(value, *options))
            except BadRecord as error:
                if (is_null := record.value.strip() == b"null") or is_tombstone(record.value):
                    tombstones, nulls = tombstones + 1, nulls + is_null
                    continue
                refused += 1
                if refused <= SHOWN_ERRORS:
                    print_message(printable(f"{record.place} skipped: {error}"))
                continue
            seen += 1
            if len(chosen) < size:
                chosen.append((seen, record, event))
            elif (slot := rng.randrange(seen)) < size:
                chosen[slot] = (seen, record, event)
    if nulls:
        print_message(NULL_NOTE)
    if refused and not seen:
        print_message("no record is a valid event")
    chosen.sort(key=itemgetter(0))
    bodies, names = [record.value for _, record, _ in chosen], [record.place for _, record, _ in chosen]
    return Sample([event for _, _, event in chosen], bodies, names, refused, tombstones=tombstones)


def report_skipped(sample: Sample, settings: Settings) -> None:
    """Print how many records of a sample are not events."""
    if sample.refused:
        print_message(f"skipped {format_count(sample.refused, 'record')} that the job would reject")
    if sample.tombstones:
        treatment = "forwards by key, headers and topic" if settings.job.forwards else "skips too"
        print_message(f"skipped {format_count(sample.tombstones, 'tombstone')}, which the job {treatment}")
