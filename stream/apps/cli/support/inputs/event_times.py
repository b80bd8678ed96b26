"""Gives the events of a file the times that one of their attributes has."""

from __future__ import annotations

from datetime import UTC

import msgspec

from tocsin.schemas.functions.instants import parse_instant
from tocsin.schemas.records import Event
from tocsin.stream.apps.cli.support.inputs.reader import BadRecord
from tocsin.stream.apps.cli.support.options import print_message, printable

_EXPECTED = "--time-field needs one time such as 2026-05-01 08:00:00 or 2026-05-01T10:00:00+02:00"


class TimeField:
    """Reads an attribute as ``to_time`` does. It says once that a time without a zone is UTC."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._has_reported_utc = False

    def apply(self, event: Event) -> Event:
        """Return the event with its own time, or raise `BadRecord`."""
        values = event.attributes.get(self._name, ())
        if not values:
            raise BadRecord(f"the event has no {self._name!r:.60}, only {list(event.attributes)!r:.200}; {_EXPECTED}")
        if len(values) > 1:
            raise BadRecord(f"{self._name!r:.60} has {len(values):,} values; {_EXPECTED}")
        text = values[0]
        if not isinstance(text, str) or (time := parse_instant(text, UTC)) is None:
            raise BadRecord(f"{text!r:.60} in {self._name!r:.60} is not an ISO 8601 time; {_EXPECTED}")
        if not self._has_reported_utc and (parse_instant(text) is None or len(text) == len("2026-05-01")):
            self._has_reported_utc = True
            print_message(printable(f"times without a zone, such as {text!r:.60}, are read as UTC"))
        return msgspec.structs.replace(event, time=time)
