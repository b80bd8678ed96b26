"""Chooses the attributes that the scan of a tail reads. A test of any other attribute counts as true.

Reading one more can cost as much as a build: a plain attribute needs new buffers for decoding, and a derived one a new
segment for its translation. So a tail reads the plain attributes that are decoded anyway, and fixes its derived ones
when it first needs any. A subscription on another attribute is often a candidate, which brings the next build closer.
After that build, its attribute is read.
"""

from collections.abc import Callable, Set
from functools import lru_cache

import numpy as np

from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.engines.block.translation.functions.recipes import text_recipe
from tocsin.index.events.projection import Projection
from tocsin.index.primitives.columns.terms import Dictionary, bytes_value
from tocsin.index.updates.tail.requirements import name_code
from tocsin.schemas.expression import Exists, Or
from tocsin.schemas.records import Subscription
from tocsin.schemas.semantics.logic.attribute_names import base_name

REMEMBERED_TAILS = 16
"""A tail also reads the derived attributes of this many earlier ones. They are likely to recur, but cost each event."""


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


class ScannedAttributes:
    """The attributes of one tail. Only the block engine ``derives`` values, because the others lack its kernels.

    Attributes
    ----------
    projection, derived
        What the scan needs for the attributes that were accepted before the last `settle`.
    """

    def __init__(self, derives: bool, earlier: tuple[Set[str], ...] = (), built: DerivedValues | None = None) -> None:
        self.projection = Projection()
        self.derived: DerivedValues | None = None
        self._derives = derives
        self._earlier = earlier
        self._built = built
        self._plain: set[str] = set()
        self._wanted: set[str] = set()

    def successor(self) -> ScannedAttributes:
        """Return those of the next tail."""
        earlier = (*self._earlier, self._wanted) if self._wanted else self._earlier
        return ScannedAttributes(self._derives, earlier[-REMEMBERED_TAILS:], self.derived or self._built)

    def accept(self, is_decoded: Callable[[str], bool], name: str) -> bool:
        """Return whether the scan will read the attribute with this canonical name."""
        if _is_plain(name):
            if name not in self._plain and is_decoded(name):
                self._plain.add(name)
            return name in self._plain
        if not (self._derives and _is_translated(name)):
            return False
        self._wanted.add(name)
        return self.derived is None or name in self.derived.names

    def settle(self) -> None:
        """Prepare the scan of the accepted attributes."""
        if self._wanted and self.derived is None:
            names = self._wanted.union(*self._earlier)
            self.derived = self._built if self._built and self._built.names == names else DerivedValues(names)
            self.projection = Projection.union([self.projection, self.derived.matcher.projection])
        if not self._plain <= self.projection.names:
            self.projection = Projection.union([self.projection, Projection(frozenset(self._plain))])


def _is_plain(name: str) -> bool:
    return not name.startswith("\0")


@lru_cache(1024)
def _is_translated(name: str) -> bool:
    """Return whether a kernel can derive an attribute from a plain one."""
    return _is_plain(base_name(name)) and text_recipe(name) is not None
