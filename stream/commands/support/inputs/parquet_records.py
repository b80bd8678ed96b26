"""Turns the rows of a Parquet file into JSON events."""

from __future__ import annotations

import base64
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from typing import Any

import msgspec
import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

from tocsin.schemas.errors import TocsinError
from tocsin.stream.commands.support.inputs.source import Record, Source, oversized

BATCH_ROWS = 32
"""Few, because a small row group can repeat a huge value of its dictionary in every row."""

GROUP_BYTES = 32 * 2**20
"""A row group may exceed the sum of its rows' limits by this much."""

EXPANSION = 16
"""A row takes at most this many times the size of its JSON in Parquet, where a digit can be a long number."""

_encode = msgspec.json.Encoder(decimal_format="number", enc_hook=str).encode


def parquet_records(source: Source, limit: int = sys.maxsize) -> Iterator[Record]:
    """Yield a record for each row. A pipe is copied to a temporary file first, because Parquet is read from its end."""
    with ExitStack() as stack:
        file: Any = source.file
        if not source.is_seekable:
            file = stack.enter_context(tempfile.TemporaryFile())
            file.writelines(source.chunks())
        size, number = file.seek(0, 2), 0
        try:
            table = pq.ParquetFile(file, coerce_int96_timestamp_unit="us")
            kind, total = pa.struct(table.schema_arrow), table.metadata.num_rows
            for row in _rows(table, source.name, limit):
                number += 1
                source.position = size * number // total
                yield Record(f"row {number}", _encode(_plain(row, kind)))
        except (pa.ArrowException, OSError, OverflowError, ValueError) as error:
            raise TocsinError(f"cannot read {source.name} as Parquet: {error}; export the file again") from None


def _rows(table: pq.ParquetFile, name: str, limit: int) -> Iterator[dict[str, Any]]:
    """Yield each row, and raise `TocsinError` before a row group that must have a row far above the limit."""
    first, schema = 1, pa.schema(_convertible(pa.struct(table.schema_arrow)))
    for number in range(table.num_row_groups):
        group = table.metadata.row_group(number)
        if group.total_byte_size > group.num_rows * EXPANSION * limit + GROUP_BYTES:
            problem = oversized(f"one of the rows {first} to {first + group.num_rows - 1} of {name}", limit)
            raise TocsinError(f"{problem}, so their row group and the rest were not read; remove that row")
        for batch in table.iter_batches(BATCH_ROWS, [number], use_threads=False):
            yield from (batch if batch.schema == schema else batch.cast(schema, safe=False)).to_pylist()
        first += group.num_rows


def _convertible(kind: pa.DataType) -> pa.DataType:
    """Return a type without nanoseconds, which Arrow converts to Python only with pandas."""
    if pa.types.is_struct(kind):
        return pa.struct([field.with_type(_convertible(field.type)) for field in kind])
    if kind.num_fields and (inner := _convertible(kind.field(0).type)) != kind.field(0).type:
        return pa.map_(inner[0].type, inner[1].type) if pa.types.is_map(kind) else pa.large_list(inner)
    if getattr(kind, "unit", None) != "ns":
        return kind
    if pa.types.is_timestamp(kind):
        return pa.int64()
    return pa.duration("us") if pa.types.is_duration(kind) else pa.time64("us")


def _plain(value: Any, kind: pa.DataType) -> Any:
    """Convert a value of an Arrow type to one that has the same meaning in JSON."""
    if isinstance(value, int) and isinstance(kind, pa.TimestampType):
        unit: Any = "ns" if value % 1000 else "us" if value % 10**9 else "s"
        return f"{np.datetime_as_string(np.datetime64(value, 'ns'), unit)}Z"
    if value is None or isinstance(value, str | int):
        return value
    if pa.types.is_struct(kind):
        return {field.name: _plain(value[field.name], field.type) for field in kind}
    if pa.types.is_map(kind):
        return {str(_plain(key, kind.key_type)): _plain(item, kind.item_type) for key, item in value}
    if isinstance(value, list):
        return [_plain(item, kind.value_type) for item in value]
    return _scalar(value, kind)


def _scalar(value: Any, kind: pa.DataType) -> Any:
    if pa.types.is_float32(kind):
        return float(str(np.float32(value)))  # 19.99, not 19.989999771118164
    if isinstance(value, datetime):
        aware = value if value.tzinfo else value.replace(tzinfo=UTC)
        return aware.astimezone(UTC).isoformat().replace("+00:00", "Z")
    if isinstance(value, timedelta):
        return value.total_seconds()
    if isinstance(value, bytes):
        try:
            return value.decode()
        except UnicodeDecodeError:
            return base64.b64encode(value).decode()
    return value
