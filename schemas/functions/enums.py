"""The numbers of Protobuf's enums, which a filter can compare although an enum's value is its name.

The numbers are a reserved attribute beside the field's own, so whatever does not ask for them sees only the names:
``within``, ``field()``, ``*``, alert keys and bodies. Lists, ranges and numeric functions ask for them.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from tocsin.schemas.values import Value

NUMBERS_MARK: Final = "\0%"
"""Precedes a field's name in that of its numbers. The codecs reject names that begin with NUL."""


class EnumName(str):
    """An enum's value in a document. It is its name, and has its ``number``."""

    number: int


def enum_name(name: str, number: int) -> EnumName:
    """Return the value of an enum with this name and number."""
    value = EnumName(name)
    value.number = number
    return value


def numbers_name(field: str) -> str:
    """Return the name of the attribute that has the numbers of a field's enum values."""
    return NUMBERS_MARK + field


def is_numbers_name(name: str) -> bool:
    """Return whether a name is a result of `numbers_name`."""
    return name.startswith(NUMBERS_MARK)


def add_enum_numbers(attributes: dict[str, tuple[Value, ...]], numbers: Mapping[str, Iterable[int]]) -> None:
    """Add the distinct ``numbers`` of each field to the attributes of an event."""
    for field, own in numbers.items():
        attributes[numbers_name(field)] = tuple(dict.fromkeys(own))
