"""Scoring leaves: the weighted value lists of ``in`` predicates. Only those of general clauses are stored."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from typing import NamedTuple

import numpy as np
from msgspec import Struct

from tocsin.index.block.format.layout import Bools, Float64s, Int32s, Int64s
from tocsin.index.block.predicates.predicate_ids import Arrays
from tocsin.index.block.predicates.vocabulary import ValueList
from tocsin.index.columns.slices import starts_of
from tocsin.schemas.values import SCORE_SCALE


class Leaf(Struct, frozen=True, gc=False):
    """A list of values that contributes to the score.

    Attributes
    ----------
    values
        The interned list.
    weights
        The weight of each of its distinct terms, in the same order.
    weight
        The common weight of all terms, or None if they differ.
    bound
        The largest fixed-point score for an event that has one value of the attribute, with a weight of at most 1.
    """

    values: ValueList
    weights: Sequence[float]
    weight: float | None
    bound: int


class LeafTable(NamedTuple):
    """The leaves in columnar form. Each array has one element per leaf.

    Attributes
    ----------
    uniform
        bool: whether all terms have the same weight.
    weight
        float64: that weight, or 0 if they differ.
    score
        int64: the fixed-point score for a plain event. Valid only for uniform leaves.
    bound
        int64: as in `Leaf`.
    """

    uniform: Bools
    weight: Float64s
    score: Int64s
    bound: Int64s


class Leaves:
    """Numbers scoring leaves in order of first use. All uses of a list with the same weights share one leaf."""

    def __init__(self) -> None:
        self.items: list[Leaf] = []
        self._numbers: dict[tuple[int, object], int] = {}

    def add(self, values: ValueList, weights: tuple[float, ...] | None) -> int:
        """Return the number of a leaf. A value that is listed twice keeps its first weight."""
        if weights is None:
            distinct = (1.0,) * len(values.terms)
        else:
            distinct = weights if len(values.places) == len(weights) else tuple([weights[i] for i in values.places])
        first = distinct[0] if distinct else 0.0
        is_uniform = distinct.count(first) == len(distinct)
        key = (values.predicate, first if is_uniform else frozenset(zip(values.terms, distinct, strict=True)))
        number = self._numbers.get(key)
        if number is None:
            number = self._numbers[key] = len(self.items)
            bound = math.ceil(max(0.0, first, *distinct) * SCORE_SCALE)
            self.items.append(Leaf(values, distinct, first if is_uniform else None, bound))
        return number

    def multi_value_lists(self) -> set[int]:
        """Return the predicates of the leaves that list more than one value."""
        return {leaf.values.predicate for leaf in self.items if len(leaf.weights) > 1}

    def table(self) -> LeafTable:
        """Return the leaves in columnar form."""
        count = len(self.items)
        uniform = np.fromiter((leaf.weight is not None for leaf in self.items), np.bool_, count)
        weight = np.fromiter((leaf.weight or 0.0 for leaf in self.items), np.float64, count)
        return LeafTable(
            uniform,
            weight,
            np.rint(weight * SCORE_SCALE).astype(np.int64),
            np.fromiter((leaf.bound for leaf in self.items), np.int64, count),
        )

    def attributes(self, term_attribute: Int32s) -> Int32s:
        """Return the attribute of each leaf, given the attribute of each term; -1 for an empty leaf."""
        first = np.fromiter(
            (leaf.values.terms[0] if leaf.weights else -1 for leaf in self.items), np.int64, len(self.items)
        )
        return np.where(first < 0, np.int32(-1), np.append(term_attribute, np.int32(-1))[first])

    def arrays(self, chosen: Iterable[int], ordinals: Int32s) -> Arrays:
        """Return the stored arrays of the chosen leaves, with each leaf's terms sorted by ordinal."""
        leaves = [self.items[number] for number in chosen]
        start = starts_of((len(leaf.weights) for leaf in leaves), len(leaves))
        size = int(start[-1])
        terms = np.fromiter((term for leaf in leaves for term in leaf.values.terms), np.int64, size)
        weights = np.fromiter((weight for leaf in leaves for weight in leaf.weights), np.float64, size)
        term = ordinals[terms]
        order = np.lexsort((term, np.repeat(np.arange(len(leaves)), np.diff(start))))
        return {
            "leaf_start": start,
            "leaf_term": term[order],
            "leaf_weight": weights[order],
            "leaf_even": np.array([leaf.weight is not None for leaf in leaves], np.uint8),
        }
