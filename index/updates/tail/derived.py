"""Gives the scan the values of string functions, such as the words of a text, from the block engine's translation."""

from collections.abc import Set
from functools import lru_cache

import numpy as np

from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.engines.block.translation.functions.recipes import text_recipe
from tocsin.index.primitives.columns.terms import Dictionary, bytes_value
from tocsin.index.updates.tail.requirements import name_code
from tocsin.schemas.expression import Exists, Or
from tocsin.schemas.records import Subscription
from tocsin.schemas.semantics.logic.attribute_names import base_name

MAX_KEPT = 64
"""The attributes of earlier tails are kept up to this number. They are likely to recur, but each costs every event."""


def is_plain(name: str) -> bool:
    """Return whether a canonical name is that of an event's own attribute."""
    return not name.startswith("\0")


@lru_cache(1024)
def is_translated(name: str) -> bool:
    """Return whether an attribute is plain, or a kernel can derive it from a plain one."""
    return is_plain(base_name(name)) and text_recipe(name) is not None


class DerivedValues:
    """A segment that tests whether some derived attributes exist, so that its translation keeps all of their values.

    Attributes
    ----------
    names, codes
        The canonical names, and (int64) their codes by the segment's ordinals.
    matcher
        The open segment.
    """

    def __init__(self, names: Set[str]) -> None:
        engine = BlockEngine()
        parts = engine.build([Subscription("", Or(tuple(map(Exists, sorted(names)))))])
        ordered = (str(bytes_value(key)) for key in Dictionary.of(parts, "attribute").keys)
        self.names = frozenset(names)
        self.codes = np.array(list(map(name_code, ordered)), np.int64)
        self.matcher = engine.open(parts)


def cover(known: DerivedValues | None, names: Set[str]) -> DerivedValues:
    """Return the values of at least these attributes: the ``known`` ones if they suffice, which saves a build."""
    if known is None:
        return DerivedValues(names)
    if names <= known.names:
        return known
    return DerivedValues(united if len(united := known.names | names) <= MAX_KEPT else names)
