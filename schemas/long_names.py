"""The names of an event's attributes that are longer than any that a filter can read.

Each field below a name copies that name, so without a bound the names of a record would take quadratic memory. A longer
name is therefore *cut*. Its values remain below every prefix that a filter can name, so ``*`` and ``field.*`` see them.
"""

from typing import Final

from tocsin.schemas.limits import DEFAULT_LIMITS, Limits

JOINED_NAMES: Final = 4
"""The most names of a filter that an engine joins into one: the paths of nested ``any … where``, and a name inside."""

CUT_MARK: Final = "\0…"
"""Ends a cut name, which thereby is longer than every whole one."""


def longest_name(limits: Limits) -> int:
    """Return the length up to which an event's names stay whole.

    A limit below the default does not shorten it, because the subscriptions that were accepted earlier keep running.
    """
    return JOINED_NAMES * (max(limits.attribute_length, DEFAULT_LIMITS.attribute_length) + 1) - 1


def cut_name(name: str, longest: int) -> str:
    """Return the name of an attribute. The fields below a cut name share it."""
    return name if len(name) <= longest else name[:longest] + CUT_MARK
