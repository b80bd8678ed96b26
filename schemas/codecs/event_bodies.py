"""The two JSON forms of an event with a schema in a notification; ``docs/avro-protobuf.md`` has their types."""

from __future__ import annotations

import base64
import math
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

import msgspec

from tocsin.schemas.codecs.json_event import encode_event
from tocsin.schemas.codecs.scalars import DAY, MAX_DECIMAL_BYTES, date_value, is_in_time_range
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.functions.record_types import without_types
from tocsin.schemas.functions.structure import DecimalRecord, IndexedDocument, items_of
from tocsin.schemas.records import Document, Event

_MAX_PLAIN_SCALE = 400
"""A decimal with a larger scale, positive or negative, is written with an exponent instead of that many zeros."""


@dataclass(frozen=True, slots=True)
class BinarySource:
    """The `Event.source` of a binary record. ``read_exactly`` decodes it again, with this module's forms."""

    document: Document
    read_exactly: Callable[[], Any]

    def __call__(self) -> Document:
        """Return the document."""
        return self.document


def encode_record(event: Event) -> bytes:
    """Encode the record of an event, with its nesting, order, repeats, nulls and digits."""
    return encode_exactly(event.source.read_exactly if isinstance(event.source, BinarySource) else event.document)


def encode_exactly(read: Callable[[], Any]) -> bytes:
    """Encode the valid record that a function reads with this module's forms."""
    try:
        return msgspec.json.encode(read())
    except (RecursionError, ValidationError):  # the first decoding may just have fitted on a shallower stack
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(lambda: msgspec.json.encode(read())).result()


def encode_attributes(event: Event) -> bytes:
    """Encode the attributes of an event under their dotted names, without any that a decoder adds for filters."""
    attributes = without_types(event.attributes)
    if scaled := [name for name in attributes if f"{name}.scale" in attributes]:
        document = IndexedDocument(event.document())
        added = {name for name in scaled if _is_decimal_record(document, name)}
        attributes = {name: values for name, values in attributes.items() if name not in added}
    return encode_event(msgspec.structs.replace(event, attributes=attributes))


def _is_decimal_record(document: IndexedDocument, path: str) -> bool:
    items = items_of(document.find(path), keeps_decimals=True)
    return all(item is None or type(item) is DecimalRecord for item in items)


def exact_bytes(raw: bytes) -> str:
    """Return bytes as Base64. Text for some bytes and Base64 for others could not be decoded."""
    return base64.b64encode(raw).decode()


def exact_date(days: int) -> str | int:
    """Return a date as text, or as the number that was sent if it is outside the years 1 to 9999."""
    return date_value(days) if is_in_time_range(days * DAY) else days


def exact_float(number: float) -> float | str:
    """Return a finite number as it is, and another by its name, because JSON has no such numbers."""
    return number if math.isfinite(number) else "NaN" if number != number else f"{'-' * (number < 0)}Infinity"


def exact_decimal(unscaled: bytes, scale: int) -> msgspec.Raw | str:
    """Return a decimal, given in big-endian two's complement, as a JSON number with all of its digits."""
    if len(unscaled) > MAX_DECIMAL_BYTES:
        return exact_bytes(unscaled)
    return scaled_number(int.from_bytes(unscaled, "big", signed=True), scale)


def scaled_number(digits: int, scale: int) -> msgspec.Raw:
    """Return ``digits / 10**scale`` as a JSON number."""
    text = f"{digits}e{-scale}"
    return msgspec.Raw(text if abs(scale) > _MAX_PLAIN_SCALE else f"{Decimal(text):f}")
