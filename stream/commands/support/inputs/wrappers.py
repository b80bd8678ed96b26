"""Notices JSON files whose events are wrapped in an object, such as ``{"Records": [...]}``.

Taken as one event, such an object mixes the fields of all its records, so a filter can match that fits none of them.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator
from typing import Any, Final

import msgspec

from tocsin.stream.commands.support.inputs.source import Record
from tocsin.stream.commands.support.options import print_warning

_ARRAY_OF_OBJECTS: Final = re.compile(rb'"([\w@.-]{1,60})"\s*:\s*\[\s*\{')
_WRAPPER_NAMES: Final = frozenset({"records", "logevents", "hits.hits", "results", "features"})
"""The arrays of CloudTrail, Azure Monitor, CloudWatch Logs, Elasticsearch, paged APIs and GeoJSON."""

_MAX_DEPTH: Final = 3


def warn_of_wrapper(records: Iterable[Record], head: bytes, limit: int, expects_many: bool) -> Iterator[Record]:
    """Yield the records, and warn if the first seems to be a wrapper. ``head`` is the start of the file.

    An order with its items looks much the same. So an array counts only if it is the only field, has a well-known
    name, or is in the only record of a file that should have many.
    """
    number, doubtful = 0, None
    for number, record in enumerate(records, 1):
        if number == 1 and (record.problem or len(record.value) > limit):
            if (len(record.value) > limit or not record.value) and (found := _ARRAY_OF_OBJECTS.search(head)):
                _warn(record, found[1].decode())
        elif number == 1 and (fields := _decode(record.value)):
            name, length = max(_arrays(fields, ""), key=lambda pair: pair[1], default=("", 0))
            if length and (name.lower() in _WRAPPER_NAMES or (length > 1 and list(fields) == [name])):
                _warn(record, name)
            elif length > 1 and expects_many:
                doubtful = record, name
        yield record
    if number == 1 and doubtful is not None:
        _warn(*doubtful)


def _decode(value: bytes) -> dict[str, Any] | None:
    try:
        fields = msgspec.json.decode(value)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return None
    return fields if isinstance(fields, dict) else None


def _arrays(fields: dict[str, Any], prefix: str, depth: int = 1) -> Iterator[tuple[str, int]]:
    """Yield the dotted name and the length of each array of objects."""
    for name, value in fields.items():
        if isinstance(value, list) and all(isinstance(item, dict) for item in value):
            yield prefix + name, len(value)
        elif isinstance(value, dict) and depth < _MAX_DEPTH:
            yield from _arrays(value, f"{prefix}{name}.", depth + 1)


def _warn(record: Record, name: str) -> None:
    print_warning(
        f"{record.place} is read as one event, with the array {name!r:.60} in it; if the items of that array are the "
        f"events, pass --records {shlex.quote(name[:200])}"
    )
