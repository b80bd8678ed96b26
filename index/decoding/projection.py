"""Which attributes of an event the subscriptions of a snapshot can read. Decoding skips all others."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from functools import cached_property, lru_cache
from weakref import WeakKeyDictionary

import msgspec

from tocsin.index.block.matcher import BlockMatcher
from tocsin.index.block.side_indexes.lookup import PLAN, Plan
from tocsin.index.block.side_indexes.nested import parts_below
from tocsin.index.columns.terms import Dictionary, bytes_value
from tocsin.index.contract.engine import Parts
from tocsin.index.decoding.name_table import NameTable, fixed_table
from tocsin.index.logic.attribute_names import fields_prefix, parse_derivation
from tocsin.index.search.reader import LiveSegment, Snapshot
from tocsin.index.segments.segment import Segment
from tocsin.schemas.functions.structure import parents_of


@dataclass(frozen=True)
class Projection:
    """A set of attributes: those in ``names``, and those below a path in ``prefixes``. The empty prefix selects all."""

    names: frozenset[str] = frozenset()
    prefixes: frozenset[str] = frozenset()

    @classmethod
    def union(cls, projections: Iterable[Projection]) -> Projection:
        """Return the attributes that are in any of the projections."""
        parts = list(projections)
        return cls(frozenset().union(*(p.names for p in parts)), frozenset().union(*(p.prefixes for p in parts)))

    @property
    def is_complete(self) -> bool:
        """Whether every attribute is selected."""
        return "" in self.prefixes

    def __contains__(self, name: str) -> bool:
        if name in self.names or self.is_complete:
            return True
        return bool(self.prefixes) and not self.prefixes.isdisjoint(parents_of(name))

    @cached_property
    def table(self) -> NameTable | None:
        """The names and the paths that lead to them, or None if the names are not known in advance."""
        return None if self.prefixes else fixed_table(self.names.union(*map(parents_of, self.names)))


EVERYTHING = Projection(prefixes=frozenset([""]))

_decode_plan = msgspec.msgpack.Decoder(Plan).decode
_OF_SNAPSHOT: WeakKeyDictionary[Snapshot, Projection] = WeakKeyDictionary()
_OF_SEGMENT: WeakKeyDictionary[Segment, Projection] = WeakKeyDictionary()


def projection_of(snapshot: Snapshot) -> Projection:
    """Return the attributes that a block needs in order to be matched against a snapshot."""
    if snapshot not in _OF_SNAPSHOT:
        _OF_SNAPSHOT[snapshot] = _shared(Projection.union(map(_of_segment, snapshot.segments)))
    return _OF_SNAPSHOT[snapshot]


@lru_cache(16)
def _shared(projection: Projection) -> Projection:
    """Return an equal projection of an earlier version if there is one, because it has its table already."""
    return projection


def _of_segment(live: LiveSegment) -> Projection:
    if not isinstance(live.matcher, BlockMatcher):
        return EVERYTHING
    if live.segment not in _OF_SEGMENT:
        keys = Projection(live.segment.rows.key_shapes.attributes)
        _OF_SEGMENT[live.segment] = Projection.union([_of_block_index(live.segment.parts), keys])
    return _OF_SEGMENT[live.segment]


def _of_block_index(parts: Parts) -> Projection:
    """Return what an index of the block engine reads from a block's columns. Other predicates read its documents."""
    used = [str(bytes_value(key)) for key in Dictionary.of(parts, "attribute").keys]
    points: list[str] = []
    if PLAN in parts:
        plan = _decode_plan(parts[PLAN].tobytes())
        used += [name for left, _, right, _ in plan.comparisons for name in (left, right)]
        points = [path for path, _ in plan.points]  # a point is looked for only if the block has its attributes
    bases = {name if (derivation := parse_derivation(name)) is None else derivation.base for name in used}
    prefixes = {prefix for name in bases if (prefix := fields_prefix(name)) is not None}
    own = Projection(frozenset(bases.union(points)), frozenset(prefixes.union(points)))
    counted = parts_below(parts, "counts.index")
    return Projection.union([own, _of_block_index(counted)]) if counted else own
