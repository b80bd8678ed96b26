"""Navigation in the structure of a record: what is at a dotted path, and the elements of an array as events.

Paths agree with the attribute names of the flattened record. Arrays on the way are transparent, and a field name with
a dot counts as nesting: ``{"a.b": 1, "a.c": 2}`` has one object at ``a``.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Any, Final

from tocsin.schemas.expression import SELF
from tocsin.schemas.records import Document, Event
from tocsin.schemas.values import Value, distinct_values, same_value

METADATA: Final = ("$key", "$headers", "$topic")
"""The attributes that come from a Kafka record rather than from its value."""

_VALUE_TYPES: Final = (str, int, float)


class Paths:
    """A set of dotted paths. One traversal finds them all, and it enters only the objects that lead to one."""

    def __init__(self, paths: Iterable[str]) -> None:
        self._paths = frozenset(paths)
        self._parents = frozenset(parent for path in self._paths for parent in parents_of(path))

    def find(self, document: Document) -> Iterator[tuple[str, Any]]:
        """Yield each field that is at one of the paths, as the path and the field's value, which may be an array."""
        paths, parents = self._paths, self._parents
        pending = [("", document)]
        while pending:
            prefix, fields = pending.pop()
            implied: dict[str, dict[str, Any]] = {}
            for key, value in (_join_dotted(fields) if "." in "".join(fields) else fields).items():
                name = prefix + key
                if name in paths:
                    yield name, value
                if name in parents:
                    pending += [(name + ".", item) for item in items_of(value) if isinstance(item, dict)]
                dot = key.find(".")
                while dot >= 0:
                    parent = prefix + key[:dot]
                    if parent in paths:
                        implied.setdefault(parent, {})[key[dot + 1 :]] = value
                    dot = key.find(".", dot + 1) if parent in parents else -1
            yield from implied.items()


def _join_dotted(fields: Document) -> Document:
    """Move each field ``a.b`` into the object ``a`` next to it, if there is one, so that both are one element."""
    joined = {key: dict(value) if isinstance(value, dict) else value for key, value in fields.items()}
    for key in fields:
        parent, dot, rest = key.partition(".")
        if dot and isinstance(joined.get(parent), dict) and rest not in joined[parent]:
            joined[parent][rest] = joined.pop(key)
    return joined


def fields_at(document: Document, path: str) -> list[Any]:
    """Return the value of each field at a path."""
    return [value for _, value in _single(path).find(document)]


@lru_cache(1024)
def _single(path: str) -> Paths:
    return Paths((path,))


def parents_of(name: str) -> list[str]:
    """Return the paths that a dotted name is below, shortest first."""
    return [name[:dot] for dot, character in enumerate(name) if character == "."] if "." in name else []


def items_of(value: Any) -> list[Any]:
    """Return the items of an array, with nested arrays concatenated, or any other value as the only item."""
    if not isinstance(value, list | tuple):
        return [value]
    items: list[Any] = []
    pending: list[Any] = [value]
    while pending:
        item = pending.pop()
        if isinstance(item, list | tuple):
            pending += reversed(item)
        else:
            items.append(item)
    return items


def elements_of(value: Any) -> Iterator[Document]:
    """Yield the elements of a field. Null is not an element, and a scalar becomes an object with the field ``@``."""
    for item in items_of(value):
        if isinstance(item, dict):
            yield item
        elif isinstance(item, _VALUE_TYPES):
            yield {SELF: item}


def count_items(field: Any) -> int:
    """Return the length of an array, with its duplicates and nulls. Null has no items, and anything else is one."""
    return len(field) if isinstance(field, list | tuple) else int(field is not None)


def are_distinct(fields: list[Any], others: list[Any]) -> bool:
    """Return whether the fields at two paths differ.

    Arrays are compared in order, and objects by name. A field that is null equals a missing one, and NaN equals NaN.
    """
    pending: list[tuple[Any, Any]] = [([a for a in fields if a is not None], [b for b in others if b is not None])]
    while pending:
        a, b = pending.pop()
        if isinstance(a, _VALUE_TYPES) and isinstance(b, _VALUE_TYPES):
            if not same_value(a, b) and (a == a or b == b):
                return True
        elif isinstance(a, dict) and isinstance(b, dict):
            pending += [(a.get(name), b.get(name)) for name in a.keys() | b.keys()]
        elif isinstance(a, list | tuple) and isinstance(b, list | tuple) and len(a) == len(b):
            pending += zip(a, b, strict=True)
        elif a is not None or b is not None:
            return True
    return False


def attributes_of(element: Document) -> dict[str, tuple[Value, ...]]:
    """Flatten an element. The limits were enforced when its whole record was decoded."""
    found: dict[str, list[Value]] = {}
    pending = [("", element)]
    for prefix, fields in pending:
        for key, value in fields.items():
            for item in items_of(value):
                if isinstance(item, _VALUE_TYPES):
                    found.setdefault(prefix + key, []).append(item)
                elif isinstance(item, dict):
                    pending.append((f"{prefix}{key}.", item))
    return {
        name: (values[0],) if len(values) == 1 else distinct_values(values)
        for name, values in found.items()
        if not name.startswith("\0")  # reserved, and no filter can name it
    }


def element_events(event: Event, path: str) -> list[Event]:
    """Return each element at a path as an event of its own, with the time of the whole event."""
    elements = (element for value in fields_at(event.document(), path) for element in elements_of(value))
    return [Event(attributes_of(element), time=event.time, source=element) for element in elements]


def is_below(name: str, prefix: str) -> bool:
    """Return whether ``prefix.*`` includes an attribute. The empty prefix includes all of the record's value."""
    if prefix:
        return name.startswith(prefix + ".")
    return not name.startswith("\0") and name.partition(".")[0] not in METADATA
