"""Compiles a clause into its access set and its match program.

A match program narrows an event mask m, which starts as ``masks[p] & masks[q]``, and stops when m is empty. It uses an
OR accumulator, acc:

=============  ================================================================================================
literal        ``acc |= masks[id]``, or its complement. With LAST, then ``m &= acc`` and ``acc = 0``. With
               INTERVAL, the axis, first cell and last cell of a range follow.
PUSH, n        Begin an AND of n words inside an OR: save m and acc, then ``m &= ~acc`` and ``acc = 0``.
POP, POP_LAST  End it: ``acc = saved acc | m`` and ``m = saved m``. POP_LAST also acts like LAST.
=============  ================================================================================================

An OR of literals thus has LAST on its final literal, and a conjunction has LAST on every literal. An AND inside an OR
is a stack frame that starts with the still undecided events and is skipped once its mask is empty. The cheapest and
most selective tests come first.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping
from operator import attrgetter

from msgspec import Struct

from tocsin.index.block.compiler.clauses import Clause
from tocsin.index.block.compiler.nodes import Branch, LiteralNode, postorder
from tocsin.index.block.format.layout import (
    INTERVAL,
    LAST,
    LAZY,
    MATCH_ALL,
    NEGATED,
    POP,
    POP_LAST,
    PUSH,
    ROW_SHIFT,
)
from tocsin.index.block.predicates.predicate_ids import PredicateTable
from tocsin.index.block.predicates.vocabulary import Literal

MAX_COPIES = 6
"""A clause with up to this many access predicates gets a posting under each. With more, it gets one shared posting."""

NO_SCORE = -2
"""The leaf number of a part that is a subtree or a negated literal."""


class Fragment(Struct, frozen=True, gc=False):
    """The match program code of a subtree, with the estimates used to order it and to choose an access set.

    Attributes
    ----------
    probability
        The estimated fraction of events for which it is true.
    cost
        The estimated fraction of events that its access set admits, or infinity if it has none.
    access
        Predicate ids of which at least one is true whenever the subtree is.
    code
        The words. Inside an OR they lack LAST.
    depth
        The stack depth that the code needs.
    exact
        Whether it is equivalent to the OR of its access predicates, so that a posting under them need not test it.
    row
        For a positive literal, an eager predicate that it implies (itself or its bucket); otherwise -1.
    """

    probability: float
    cost: float
    access: tuple[int, ...]
    code: list[int]
    depth: int
    exact: bool = False
    row: int = -1


class Program(Struct, frozen=True, gc=False):
    """A compiled clause.

    Attributes
    ----------
    access
        The access predicates, or only `MATCH_ALL` if there is no access set. With more than `MAX_COPIES`, the posting
        is shared and its position implies none of them.
    parts
        The top-level conjuncts in evaluation order, except one that the access predicates imply.
    literals
        The literal of each part, or -1 for a subtree.
    """

    access: tuple[int, ...]
    parts: list[Fragment]
    literals: list[Literal]


_PROBABILITY = attrgetter("probability")


class Compiler:
    """Compiles clauses to programs over predicate ids, caching the code of each literal.

    Parameters
    ----------
    rows
        The predicate ids.
    eager
        The ids of derived predicates whose masks are filled before the traversal.
    intervals
        Maps the id of each rarely used range to its access predicate: a bucket, or the range itself.
    """

    def __init__(self, rows: PredicateTable, eager: Collection[int], intervals: Mapping[int, int]) -> None:
        self._rows = rows
        self._eager = eager
        self._intervals = intervals
        self._axis, self._low, self._high = (rows.arrays[f"range_{name}"].data for name in ("ladder", "low", "high"))
        self._literals: tuple[dict[Literal, Fragment], ...] = ({}, {})  # inside an OR, and inside an AND
        self._branches: dict[Branch, Fragment] = {}

    def compile(self, clause: Clause) -> Program:
        """Compile a clause."""
        pairs = [
            (self._literal(arg.literal, True), arg.literal) if type(arg) is LiteralNode else (self._branch(arg), -1)  # type: ignore[arg-type]
            for arg in clause.args
        ]
        pairs.sort(key=lambda pair: pair[0].probability)
        parts, literals = [part for part, _ in pairs], [literal for _, literal in pairs]
        costs = [part.cost for part in parts]
        if not parts or min(costs) == math.inf:
            return Program((MATCH_ALL,), parts, literals)
        place = costs.index(min(costs))
        chosen = parts[place]
        if chosen.exact and len(chosen.access) <= MAX_COPIES:
            del parts[place], literals[place]
        return Program(chosen.access, parts, literals)

    def _literal(self, literal: Literal, inside_and: bool) -> Fragment:
        known = self._literals[inside_and]
        result = known.get(literal)
        if result is None:
            result = known[literal] = self._compile_literal(literal, inside_and)
        return result

    def _compile_literal(self, literal: Literal, inside_and: bool) -> Fragment:
        predicate, negated = literal >> 1, literal & 1
        row, selectivity = self._rows.row[predicate], self._rows.selectivity[predicate]
        own_rows = [row] if row >= 0 else list(self._rows.terms[predicate])
        flag = NEGATED if negated else 0
        if row in self._intervals:
            place = row - self._rows.first_range
            code = [row << ROW_SHIFT | INTERVAL | flag | LAST, self._axis[place], self._low[place], self._high[place]]
        else:
            code = [self._word(own) | flag for own in own_rows]
        if inside_and and row not in self._intervals:
            # NOT (a OR b) is NOT a AND NOT b, so every word of it is a conjunct of its own.
            code = [word | LAST for word in code] if negated else [*code[:-1], code[-1] | LAST]
        if negated:
            return Fragment(1 - selectivity, math.inf, (), code, 0)
        bucket = self._intervals.get(row, row)
        if bucket != row:
            return Fragment(selectivity, selectivity, (bucket,), code, 0, row=bucket)
        single = row if row >= 0 and not code[0] & (LAZY | INTERVAL) else -1
        return Fragment(selectivity, selectivity, tuple(own_rows), code, 0, exact=True, row=single)

    def _word(self, row: int) -> int:
        return row << ROW_SHIFT | (LAZY if row >= self._rows.first_in and row not in self._eager else 0)

    def _branch(self, root: Branch) -> Fragment:
        """Compile a subtree bottom-up, once for all the clauses that share it."""
        if (known := self._branches.get(root)) is not None:
            return known
        done: list[Fragment] = []
        for branch in postorder(root):
            is_and = branch.conjunction
            parts = [
                self._literal(arg.literal, is_and) if type(arg) is LiteralNode else done.pop() for arg in branch.args
            ]
            done.append(_and(parts) if is_and else _or(parts))
        self._branches[root] = done[0]
        return done[0]


def _and(parts: list[Fragment]) -> Fragment:
    """Compile an AND inside an OR as a stack frame. It takes the access set of its cheapest argument."""
    parts.sort(key=_PROBABILITY)
    code, cheapest = [PUSH, 0], parts[0]
    probability, depth = 1.0, 0
    for part in parts:
        code += part.code
        probability *= part.probability
        depth = max(depth, part.depth)
        if part.cost < cheapest.cost:
            cheapest = part
    code[1] = len(code) - 2
    code.append(POP)
    return Fragment(probability, cheapest.cost, cheapest.access, code, 1 + depth)


def _or(parts: list[Fragment]) -> Fragment:
    """Compile an OR inside an AND. Its access set is the union of its arguments' sets, if they all have one."""
    parts.sort(key=lambda part: (part.depth, -part.probability))
    code: list[int] = []
    access: list[int] = []
    cost, all_false, is_exact = 0.0, 1.0, True
    for part in parts:
        code += part.code
        access += part.access
        cost += part.cost
        all_false *= 1 - part.probability
        is_exact &= part.exact
    code[-1] = POP_LAST if code[-1] == POP else code[-1] | LAST
    if MATCH_ALL in access:
        access, cost = [MATCH_ALL], max(cost, 1.0)
    distinct = tuple(dict.fromkeys(access))
    return Fragment(1 - all_false, cost, distinct, code, parts[-1].depth, is_exact and cost < math.inf)
