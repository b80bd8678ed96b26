"""Conversion of Avro's logical types, floats and bytes to attribute values; ``docs/records.md`` has the table.

fastavro's own conversions raise for values such as a maximal timestamp, which would lose the whole record, and it lacks
several types of the specification. `with_conversions` therefore rewrites a schema to use the conversions of this
module, which are registered with fastavro as logical types of their own.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from datetime import UTC, date, datetime, time
from decimal import Decimal
from io import BytesIO
from typing import Any
from uuid import UUID

from fastavro import parse_schema, schemaless_reader
from fastavro.read import LOGICAL_READERS

from tocsin.schemas.codecs.scalars import bytes_value, decimal_value, float_value, timestamp_value
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.functions.structure import TwoValues
from tocsin.schemas.values import Value

Schema = dict[str, Any]

_DAY = 86_400_000_000
_DURATION = struct.Struct("<III")
_FIXED_SIZES = {"uuid": 16, "duration": _DURATION.size}
_BIG_DECIMAL = parse_schema(
    {"type": "record", "name": "D", "fields": [{"name": "digits", "type": "bytes"}, {"name": "scale", "type": "int"}]}
)


def _time_of_day(microseconds: int) -> str | None:
    if not 0 <= microseconds <= _DAY:  # databases allow 24:00:00
        return None
    seconds, fraction = divmod(microseconds, 1_000_000)
    return f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}.{fraction:06}"


def _uuid(text: str, *_: Any) -> str:
    try:
        return str(UUID(text))
    except ValueError:
        return text


def _decimal(unscaled: bytes, schema: Schema, *_: Any) -> Value:
    return decimal_value(unscaled, schema.get("scale", 0))


def _big_decimal(raw: bytes, *_: Any) -> Value:
    """Convert a big-decimal, whose bytes are themselves Avro: the unscaled value and the scale."""
    try:
        parts: Any = schemaless_reader(BytesIO(raw), _BIG_DECIMAL, None)
    except Exception:  # fastavro raises several exception types for malformed input
        return bytes_value(raw)
    return decimal_value(parts["digits"], parts["scale"])


def _duration(raw: bytes, *_: Any) -> dict[str, int]:
    return dict(zip(("months", "days", "milliseconds"), _DURATION.unpack(raw), strict=True))


_CONVERSIONS: dict[tuple[str, str], Callable[..., Any]] = {
    ("float", ""): lambda number, *_: float_value(number),
    ("bytes", ""): lambda raw, *_: bytes_value(raw),
    ("fixed", ""): lambda raw, *_: bytes_value(raw),
    ("bytes", "decimal"): _decimal,
    ("fixed", "decimal"): _decimal,
    ("bytes", "big-decimal"): _big_decimal,
    ("string", "uuid"): _uuid,
    ("fixed", "uuid"): lambda raw, *_: str(UUID(bytes=raw)),
    ("fixed", "duration"): _duration,
    ("int", "date"): lambda days, *_: timestamp_value(days * _DAY)[:10],
    ("int", "time-millis"): lambda millis, *_: _time_of_day(millis * 1000) or millis,
    ("long", "time-micros"): lambda micros, *_: _time_of_day(micros) or micros,
    ("long", "timestamp-millis"): lambda millis, *_: timestamp_value(millis * 1000),
    ("long", "timestamp-micros"): lambda micros, *_: timestamp_value(micros),
    # The integer stays, because stored filters may compare it.
    ("long", "timestamp-nanos"): lambda nanos, *_: TwoValues((timestamp_value(nanos, 9), nanos)),
}
"""By underlying and logical type, a function of the underlying value, the writer's schema and the reader's."""

LOGICAL_READERS.update({f"{kind}-tocsin-{logical}": convert for (kind, logical), convert in _CONVERSIONS.items()})


def with_conversions(schema: Any) -> Any:
    """Return a copy of a schema with which fastavro reads only strings, numbers, booleans, None, dicts and lists."""
    if isinstance(schema, list):
        return [with_conversions(branch) for branch in schema]
    if not isinstance(schema, dict):
        return with_conversions({"type": schema}) if schema in ("float", "bytes") else schema
    copy = {name: value for name, value in schema.items() if name != "logicalType"}
    for part in copy.keys() & {"items", "values"}:
        copy[part] = with_conversions(copy[part])
    if "fields" in copy:
        # Reading needs no defaults, and fastavro rejects some that other libraries accept.
        copy["fields"] = [{"name": field["name"], "type": with_conversions(field["type"])} for field in copy["fields"]]
    for logical in (_logical_type(schema), ""):
        if (schema["type"], logical) in _CONVERSIONS:
            return copy | {"logicalType": f"tocsin-{logical}"}
    return copy


def _logical_type(schema: Schema) -> str:
    """Return the name of a schema's logical type. An invalid one is ignored, as the specification requires."""
    logical = str(schema.get("logicalType", ""))
    if logical == "decimal":
        precision, scale = schema.get("precision"), schema.get("scale", 0)
        return logical if isinstance(precision, int) and isinstance(scale, int) and 0 <= scale <= precision else ""
    if schema["type"] == "fixed" and schema.get("size") != _FIXED_SIZES.get(logical):
        return ""
    return logical.removeprefix("local-")  # a clock reading without a zone is read as UTC


def avro_value(scalar: Any, path: str) -> Value:
    """Convert a scalar of a record that fastavro has read with its own conversions, for use with ``flatten``.

    Raises
    ------
    ValidationError
        ``value.type``.
    """
    match scalar:
        case datetime():
            utc = scalar if scalar.tzinfo is None else scalar.astimezone(UTC).replace(tzinfo=None)
            return utc.isoformat(timespec="microseconds") + "Z"
        case time():
            return scalar.isoformat(timespec="microseconds")
        case date() | UUID():
            return str(scalar)
        case Decimal():
            return int(scalar) if abs(scalar) < 2**63 and scalar == scalar.to_integral_value() else float(scalar)
        case bytes():
            return bytes_value(scalar)
    raise ValidationError("value.type", f"a value of type {type(scalar).__name__} is not supported in an event", path)
