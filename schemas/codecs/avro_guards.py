"""Chooses a reader with which no Avro record can exhaust the stack or the memory.

fastavro's compiled reader limits neither recursion nor the number of items that an array claims. Schemas for which
that matters use its pure Python reader, which raises RecursionError and takes a decoder that counts the items.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from io import BytesIO
from typing import Any, Final

from fastavro import schemaless_reader
from fastavro._read_py import read_data
from fastavro.io.binary_decoder import BinaryDecoder

from tocsin.schemas.codecs.avro_parsing import full_name

_ITEMS_PER_BYTE: Final = 8
_FREE_ITEMS: Final = 100_000
"""With `_ITEMS_PER_BYTE`, the limit on a record's array items. The compiled scanner must give up before it."""

_MAX_VALUES_WITHOUT_BYTES: Final = 1_000
"""Records that hold nothing can double their values with each level of nesting, and no decoder sees them."""

_VALUES_PER_ITEM: Final = 10
"""An array item that takes no bytes counts once more for each this many values."""


def choose_reader(schema: Any, named: dict[str, Any]) -> Callable[[BytesIO, bool], Any]:
    """Return a function that reads one record of a parsed schema, with or without the names of its unions' branches.

    Raises
    ------
    ValueError
        A type that takes no bytes has too many values.
    """
    values = _measure_items_without_bytes(schema, named)
    if values or _reaches_itself(schema, named, frozenset(), set()):
        return partial(_read_guarded, schema, {"writer": named, "reader": {}}, values // _VALUES_PER_ITEM)
    return partial(_read_compiled, schema)


def _read_compiled(schema: Any, stream: BytesIO, names_branches: bool) -> Any:
    return schemaless_reader(stream, schema, None, return_named_type=names_branches)


def _read_guarded(schema: Any, named: dict[str, Any], surcharge: int, stream: BytesIO, names_branches: bool) -> Any:
    return read_data(_CountingDecoder(stream, surcharge), schema, named, None, {"return_named_type": names_branches})


class _CountingDecoder(BinaryDecoder):
    """Raises `ValueError` for more array items than a record of its size plausibly has."""

    def __init__(self, stream: BytesIO, surcharge: int) -> None:
        super().__init__(stream)  # type: ignore[no-untyped-call]
        self._limit = _FREE_ITEMS + _ITEMS_PER_BYTE * len(stream.getvalue())
        self._items = 0
        self._stream, self._surcharge = stream, surcharge

    def iter_array(self) -> Iterator[None]:
        for _ in super().iter_array():  # type: ignore[no-untyped-call]
            self._items += 1
            if self._items > self._limit:
                raise ValueError(f"its arrays claim more than {self._limit:,} items")
            start = self._stream.tell()
            yield
            if self._stream.tell() == start:
                self._items += self._surcharge


def _measure_items_without_bytes(schema: Any, named: dict[str, Any]) -> int:
    """Return the most values in an array item that is null, or a record or a fixed that holds nothing; 0 if none is."""
    counts: dict[str, int] = {}
    most = 0

    def visit(part: Any) -> int:
        """Return the number of values in a type that takes no bytes, and 0 for any other type."""
        nonlocal most
        if isinstance(part, list):
            for branch in part:
                visit(branch)
            return 0
        if isinstance(part, str):
            if part in named and part not in counts:
                counts[part] = 0  # until it is known, which ends a recursion
                counts[part] = visit(named[part])
            return counts.get(part, int(part == "null"))
        if part["type"] == "array":
            most = max(visit(part["items"]), most)
        elif part["type"] == "map":
            visit(part["values"])
        elif "fields" in part:
            fields = [visit(field["type"]) for field in part["fields"]]
            return _check_count(part["name"], 1 + sum(fields)) if all(fields) else 0
        return int(part["type"] == "null" or (part["type"] == "fixed" and part["size"] == 0))

    visit(schema)
    return most


def _check_count(name: str, values: int) -> int:
    if values > _MAX_VALUES_WITHOUT_BYTES:
        raise ValueError(
            f"the record {full_name(name):.80} has more than {_MAX_VALUES_WITHOUT_BYTES:,} values, and none of them "
            "can hold data"
        )
    return values


def _reaches_itself(schema: Any, named: dict[str, Any], inside: frozenset[str], done: set[str]) -> bool:
    """Search depth-first for a cycle. ``inside`` holds the enclosing named types, ``done`` the acyclic ones."""
    if isinstance(schema, list):
        return any(_reaches_itself(branch, named, inside, done) for branch in schema)
    if isinstance(schema, str):
        if schema in inside:
            return True
        return schema in named and _reaches_itself(named[schema], named, inside, done)
    name = schema.get("name")
    if name in done:
        return False
    if name is not None:
        inside = inside | {name}
    parts = [schema.get("items"), schema.get("values"), *(field["type"] for field in schema.get("fields", ()))]
    found = any(_reaches_itself(part, named, inside, done) for part in parts if part is not None)
    if name is not None and not found:
        done.add(name)
    return found
