"""A cache of the validated leaves of expression trees, as `tocsin.schemas.filters.cached_parser` has for filter text.

Trees repeat their leaves. Each distinct one is validated once, and becomes one object, which the compiler reads once.
A tree that is invalid or near a limit is left to the full validation, which reports the cause.
"""

from functools import lru_cache
from typing import Any, Final

import msgspec

from tocsin.schemas.bounded_cache import BoundedCache
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.expression import And, Expression, Not, Or
from tocsin.schemas.limits import Limits
from tocsin.schemas.records import Mode
from tocsin.schemas.validation.check import PREDICATE_DEPTH, ValidatedTree, validate_predicate

CACHE_BYTES = 2**23
"""The capacity, in bytes of encoded leaves."""

_MAX_LEVELS: Final = 40
"""A tree is copied by recursion, so a deeper one is not."""

_encode = msgspec.msgpack.Encoder().encode


class TreeCache:
    """The leaves that are valid in one mode, under one set of limits. Threads may share it."""

    def __init__(self, limits: Limits, mode: Mode) -> None:
        self._limits = limits
        self._mode: Mode = mode
        self._levels = min(_MAX_LEVELS, limits.depth - PREDICATE_DEPTH)
        self._known = BoundedCache[bytes, ValidatedTree](CACHE_BYTES)  # by MessagePack, because Python has 1 == True

    def share(self, tree: Expression) -> tuple[Expression, float | None]:
        """Return an equal tree and, if it is validated, the sum of its weight magnitudes."""
        try:
            shared = self._copy(tree, self._levels, totals := _Totals())
        except ValidationError, ValueError, OverflowError, RecursionError:
            return tree, None
        return shared, totals.magnitude

    def _copy(self, node: Any, levels: int, totals: _Totals) -> Expression:
        if levels <= 0:
            raise ValueError("the tree may be too deep")
        if type(node) is And or type(node) is Or:
            return type(node)(tuple([self._copy(arg, levels - 1, totals) for arg in node.args]))
        if type(node) is Not:
            return Not(self._copy(node.arg, levels - 1, totals))
        known = self._known.get(key := _encode(node))
        if known is None:
            known = self._known.put(key, validate_predicate(node, self._limits, self._mode), 64 + len(key))
        totals.leaves += known.leaves
        totals.magnitude += known.magnitude
        totals.cost += known.cost
        if totals.leaves > self._limits.leaves or totals.cost > self._limits.cost:  # before more patterns are compiled
            raise ValueError("the tree may be too large")
        return known.node


class _Totals(msgspec.Struct):
    """The sums over the leaves so far; see `ValidatedTree`."""

    leaves: int = 0
    magnitude: float = 0.0
    cost: float = 0.0


@lru_cache(8)
def tree_cache(limits: Limits, mode: Mode, analyser: str) -> TreeCache:
    """Return the process-wide cache for these parameters. The analyser determines which keywords are valid."""
    return TreeCache(limits, mode)
