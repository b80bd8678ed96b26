"""Writes the bodies of notifications from the bytes of Avro records: runs the kernel, and fills its holes."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

import msgspec
import numpy as np

from tocsin.index.events.decoding.avro_program import COUNT, FIRST, KIND, RECORD, AvroProgram, Converter
from tocsin.index.events.transcoding import avro_json as forms
from tocsin.index.events.transcoding.avro_json import JsonOutput, write_records
from tocsin.index.primitives.columns.byte_access import PADDING, SEED
from tocsin.index.primitives.columns.byte_rows import ByteRows, Int64s, UInt8s
from tocsin.index.primitives.columns.joined_rows import Lookup, join_measured, joined_lengths
from tocsin.index.primitives.columns.slices import starts_of

BYTES_AT_ONCE: Final = 8_000_000
HOLES_AT_ONCE: Final = 200_000
"""The sizes of the kernel's buffers. A record that alone needs more is left to the reference."""

MAX_DEPTH: Final = 64

MAX_KEYS: Final = 1024
"""Of a map and the maps around it. Looking for a repeated key takes quadratic time."""

_FORMS: Final = {
    "unsigned": (forms.UNSIGNED, 0),
    "date": (forms.DATE, 0),
    "time-millis": (forms.TIME_OF_DAY, 10**6),
    "time-micros": (forms.TIME_OF_DAY, 10**3),
    "timestamp-millis": (forms.TIMESTAMP, 10**6),
    "timestamp-micros": (forms.TIMESTAMP, 10**3),
    "timestamp-nanos": (forms.TIMESTAMP, 1),
    "seconds-and-nanos": (forms.SECONDS_AND_NANOS, 0),
    "big-decimal": (forms.BIG_DECIMAL, 0),
}

_encoder = msgspec.json.Encoder()


class BodyWriter:
    """Writes the records of one schema as JSON.

    Parameters
    ----------
    program, converters
        From `compile_schema`, for a schema with the exact forms of `tocsin.schemas.codecs.event_bodies`.
    allocate
        Returns a writable buffer of a size. One from a pool saves the page faults.

    Raises
    ------
    ValueError
        A record has two fields of one name, of which the reference writes only one.
    """

    def __init__(
        self, program: AvroProgram, converters: Sequence[Converter], allocate: Callable[[int], Any] = bytearray
    ) -> None:
        self._allocate = allocate
        names = ByteRows(program.text, program.offsets).to_list()[:-1]
        for first, count in program.types[program.types[:, KIND] == RECORD][:, [FIRST, COUNT]].tolist():
            if len(set(names[first : first + count])) < count:
                raise ValueError("a record has two fields of one name")
        quoted = ByteRows.of([*(_encoder.encode(name.decode()) for name in names), bytes(PADDING)])
        self._program = program._replace(text=quoted.data, offsets=quoted.offsets.astype(np.int64))
        self._converters = converters
        self._forms = np.array(list(map(_choose_form, converters)), np.int64).reshape(-1, 2)
        self._is_double = np.array([converter.schema["type"] == "double" for converter in converters], np.bool_)

    def write(self, values: ByteRows, rows: Int64s, prefix_bytes: int) -> Iterator[ByteRows]:
        """Yield the bodies of some rows of a column, in consecutive parts. An empty one is left to the reference."""
        output = JsonOutput(
            forms=self._forms,
            seed=SEED,
            text=np.empty(int(values.lengths(rows).max(initial=0)) + PADDING, np.uint8),
            frames=np.empty((MAX_DEPTH + 2, len(forms.FRAME_COLUMNS)), np.int64),
            keys=np.empty(MAX_KEYS, np.int64),
            counters=np.empty(len(forms.COUNTERS), np.int64),
            out=np.empty(BYTES_AT_ONCE, np.uint8),
            holes=np.empty((HOLES_AT_ONCE, len(forms.HOLE_COLUMNS)), np.int64),
            ends=np.empty(len(rows), np.int64),
        )
        while len(rows):
            count = write_records(self._program, values.data, values.offsets, rows, prefix_bytes, output)
            yield self._fill_holes(output.out, output.holes[: output.counters[forms.HOLES]], output.ends[:count])
            rows = rows[count:]

    def _fill_holes(self, out: UInt8s, holes: Int64s, ends: Int64s) -> ByteRows:
        """Return a copy of the texts in which each hole has its converter's result."""
        starts, stops, converters = holes.T
        lines = np.frombuffer(_encoder.encode_lines(self._convert(out, starts, stops, converters)), np.uint8)
        breaks = np.flatnonzero(lines == ord("\n"))
        # In both tables, every other row is to be left out: a converter's input, or a line break.
        texts = ByteRows(out[:], np.concatenate([[0], holes[:, :2].ravel(), ends[-1:]]))
        results = ByteRows(lines, np.concatenate([[0], np.column_stack([breaks, breaks + 1]).ravel(), [len(lines)]]))
        kept = np.arange(0, len(texts), 2, dtype=np.int32)
        columns = Lookup(texts, kept), Lookup(results, kept)
        joined = join_measured(columns, joined_lengths(columns, len(kept)), self._allocate)
        growth = starts_of(results.lengths(kept[:-1]) - (stops - starts), len(holes))
        return ByteRows(joined.data, np.concatenate([[0], ends + growth[np.searchsorted(starts, ends)]]))

    def _convert(self, out: UInt8s, starts: Int64s, stops: Int64s, converters: Int64s) -> list[object]:
        """Return the value of each hole. Most are finite doubles, which are read together."""
        doubles = np.ndarray(len(out) - 7, "<f8", out, strides=1)[starts]
        values: list[object] = doubles.tolist()
        others = np.flatnonzero(~(self._is_double[converters] & np.isfinite(doubles)))
        columns = (column.tolist() for column in (others, starts[others], stops[others], converters[others]))
        data = out.data
        for hole, start, stop, converter in zip(*columns, strict=True):
            values[hole] = self._converters[converter](data[start:stop].tobytes())
        return values


def _choose_form(converter: Converter) -> tuple[int, int]:
    """Return the form in which the kernel writes a converter's values, and its detail."""
    schema = converter.schema
    logical = schema["logicalType"].removeprefix("tocsin-exact-")
    if logical == "decimal" and 0 <= schema["scale"] < 2**31:
        return forms.DECIMAL, schema["scale"]
    form, detail = _FORMS.get(logical, (forms.HOLE, 0))
    return forms.LOCAL_TIMESTAMP if schema.get("isLocal") else form, detail
