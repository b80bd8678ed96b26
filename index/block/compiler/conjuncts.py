"""Reads an AND whose arguments have no attribute in common, one argument at a time.

Such arguments cannot simplify each other, so the normal form of the AND is the AND of their normal forms. Arguments
repeat across subscriptions far more often than whole expressions do, and each distinct one is normalized only once.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

import msgspec

from tocsin.index.block.compiler.nodes import Node
from tocsin.index.logic.attribute_names import base_attribute
from tocsin.index.logic.flat_tree import iterate_tests
from tocsin.index.logic.normal_form import FALSE, TRUE, normalise
from tocsin.schemas.expression import And, Expression

CACHE_SIZE = 2**16
"""The maximum number of cached arguments. The cache is cleared when it is full."""

_encode = msgspec.msgpack.Encoder().encode


@dataclass(slots=True)
class _Conjunct:
    """An argument's base attributes, and its nodes once it has been interned."""

    attributes: set[str]
    nodes: Sequence[Node] = ()


class ConjunctReader:
    """Converts independent conjuncts to nodes, which the clauses share.

    Parameters
    ----------
    convert
        Interns an expression in normal form, and returns its conjuncts.
    """

    def __init__(self, convert: Callable[[Expression], list[Node]]) -> None:
        self._convert = convert
        self._known: dict[bytes, _Conjunct] = {}

    def read(self, expression: Expression) -> list[Node] | None:
        """Return the conjuncts, or None, having interned nothing, if the expression must be normalized as a whole."""
        if type(expression) is not And or len(expression.args) < 2:
            return None
        conjuncts, seen, new = [], set[str](), []
        for arg in expression.args:
            try:
                key = _encode(arg)  # not the node itself, because Python has 1 == True
            except (TypeError, OverflowError, UnicodeEncodeError, RecursionError):  # TypeError: NumPy's scalars
                return None
            conjunct = self._known.get(key) or self._add(key, arg)
            if not seen.isdisjoint(conjunct.attributes):
                return None
            seen |= conjunct.attributes
            conjuncts.append(conjunct)
            if not conjunct.nodes:
                new.append((conjunct, arg))
        if new:
            forms = [normalise(arg) for _, arg in new]
            if TRUE in forms or FALSE in forms:
                return None
            for (conjunct, _), form in zip(new, forms, strict=True):
                conjunct.nodes = self._convert(form)
        return [node for conjunct in conjuncts for node in conjunct.nodes]

    def _add(self, key: bytes, expression: Expression) -> _Conjunct:
        if len(self._known) >= CACHE_SIZE:
            self._known.clear()
        attributes = {base_attribute(leaf.attribute) for leaf in iterate_tests(expression)}  # type: ignore[union-attr]
        conjunct = self._known[key] = _Conjunct(attributes)
        return conjunct
