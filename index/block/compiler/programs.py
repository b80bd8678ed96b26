"""Compiles a clause into its access set, match program and score program.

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

A score program computes (truth, score) over the same tree for one event. OPEN_AND, OPEN_OR and CLOSE bracket the
branches, a literal is followed by its leaf, and ADD by the two halves of an int64 constant. Arguments of the root that
cannot score are omitted. In mode threshold, the smallest matching sum and the largest possible sum precede the program.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping, Sequence
from itertools import chain
from operator import attrgetter
from typing import NamedTuple

import numpy as np

from tocsin.index.block.compiler.clauses import Clause
from tocsin.index.block.compiler.leaves import Leaf
from tocsin.index.block.compiler.mode_scores import ModeScore
from tocsin.index.block.compiler.nodes import Branch, Constant, LiteralNode, Node, postorder
from tocsin.index.block.format.layout import (
    ADD,
    CLOSE,
    INTERVAL,
    LAST,
    LAZY,
    MATCH_ALL,
    NEGATED,
    NO_LEAF,
    OPEN_AND,
    OPEN_OR,
    POP,
    POP_LAST,
    PUSH,
    ROW_SHIFT,
    SUM,
    THRESHOLD,
    TREE,
)
from tocsin.index.block.predicates.predicate_ids import PredicateTable
from tocsin.index.block.predicates.vocabulary import Literal
from tocsin.schemas.values import SCORE_SCALE, score_term

MAX_COPIES = 6
"""A clause with up to this many access predicates gets a posting under each. With more, it gets one shared posting."""

NO_SCORE = -2
"""The leaf number of a part that is a subtree or a negated literal."""


class Fragment(NamedTuple):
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


class Program(NamedTuple):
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
    scoring, score, score_depth
        SUM, TREE or THRESHOLD; the leaves or the score program; and its stack depth.
    fixed, varying
        The part of the fixed-point score that is the same for every matching plain event, and the length of the program
        prefix that computes the rest.
    bound
        The score bound: the sum of leaf bounds under an AND, and their maximum under an OR.
    """

    access: tuple[int, ...]
    parts: list[Fragment]
    literals: list[Literal]
    scoring: int
    score: list[int]
    score_depth: int
    fixed: int
    varying: int
    bound: int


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
    leaves
        The scoring leaves.
    """

    def __init__(
        self, rows: PredicateTable, eager: Collection[int], intervals: Mapping[int, int], leaves: Sequence[Leaf]
    ) -> None:
        self._rows = rows
        self._eager = eager
        self._intervals = intervals
        self._leaves = leaves
        self._conjuncts: dict[Literal, Fragment] = {}
        self._disjuncts: dict[Literal, Fragment] = {}
        self._branches: dict[int, tuple[Branch, Fragment]] = {}  # by id(), which the branch keeps from being reused

    def compile(self, clause: Clause) -> Program:
        """Compile a clause."""
        args = clause.args
        pairs = [
            (self.conjunct(arg), arg.literal) if isinstance(arg, LiteralNode) else (self._branch(arg), -1)
            for arg in args
            if not isinstance(arg, Constant)
        ]
        pairs.sort(key=lambda pair: pair[0].probability)
        chosen = min(pairs, key=lambda pair: pair[0].cost, default=None)
        access: tuple[int, ...] = (MATCH_ALL,)
        if chosen is not None and chosen[0].cost < math.inf:
            access = chosen[0].access
            if chosen[0].exact and len(access) <= MAX_COPIES:
                pairs.remove(chosen)
        parts, literals = [part for part, _ in pairs], [literal for _, literal in pairs]
        if clause.mode_score is not None:
            return Program(access, parts, literals, *self._compile_mode_score(clause.mode_score))
        return Program(access, parts, literals, *self._score(args), sum(self._bound(arg) for arg in args))

    def conjunct(self, test: LiteralNode) -> Fragment:
        """Return the code of a literal that is an argument of an AND."""
        result = self._conjuncts.get(test.literal)
        if result is None:
            result = self._conjuncts[test.literal] = self._literal(test.literal, inside_or=False)
        return result

    def _disjunct(self, test: LiteralNode) -> Fragment:
        result = self._disjuncts.get(test.literal)
        if result is None:
            result = self._disjuncts[test.literal] = self._literal(test.literal, inside_or=True)
        return result

    def _literal(self, literal: Literal, inside_or: bool) -> Fragment:
        predicate, negated = literal >> 1, literal & 1
        row, selectivity = self._rows.row[predicate], self._rows.selectivity[predicate]
        own_rows = [row] if row >= 0 else list(self._rows.terms[predicate])
        code = [self._word(r) | (NEGATED if negated else 0) for r in own_rows]
        if row in self._intervals:
            code = [row << ROW_SHIFT | INTERVAL | (NEGATED if negated else 0) | LAST, *self._interval(row)]
        elif not inside_or:
            # NOT (a OR b) is NOT a AND NOT b, so every word of it is a conjunct of its own.
            code = [word | LAST for word in code] if negated else [*code[:-1], code[-1] | LAST]
        if negated:
            return Fragment(1 - selectivity, math.inf, (), code, 0)
        bucket = self._intervals.get(row, row)
        if bucket != row:
            return Fragment(selectivity, selectivity, (bucket,), code, 0, row=bucket)
        single = row if row >= 0 and not code[0] & (LAZY | INTERVAL) else -1
        return Fragment(selectivity, selectivity, tuple(own_rows), code, 0, exact=True, row=single)

    def _interval(self, row: int) -> tuple[int, int, int]:
        """Return the axis, first cell and last cell of a range predicate."""
        pos, arrays = row - self._rows.first_range, self._rows.arrays
        return int(arrays["range_ladder"][pos]), int(arrays["range_low"][pos]), int(arrays["range_high"][pos])

    def _word(self, row: int) -> int:
        return row << ROW_SHIFT | (LAZY if row >= self._rows.first_in and row not in self._eager else 0)

    def _branch(self, root: Branch) -> Fragment:
        """Compile a subtree bottom-up, once for all the clauses that share it."""
        if (known := self._branches.get(id(root))) is not None:
            return known[1]
        done: dict[int, Fragment] = {}
        for branch in postorder(root):
            literal = self.conjunct if branch.conjunction else self._disjunct
            parts = [literal(arg) if isinstance(arg, LiteralNode) else done.pop(id(arg)) for arg in branch.args]
            done[id(branch)] = _and(parts) if branch.conjunction else _or(parts)
        self._branches[id(root)] = root, done[id(root)]
        return done[id(root)]

    def _bound(self, root: Node) -> int:
        if not isinstance(root, Branch):
            return self._leaf_bound(root)
        done: dict[int, int] = {}
        for branch in postorder(root) if root.scores else ():
            bounds = [done.pop(id(arg)) if isinstance(arg, Branch) else self._leaf_bound(arg) for arg in branch.args]
            done[id(branch)] = sum(bounds) if branch.conjunction else max(bounds, default=0)
        return done.get(id(root), 0)

    def _leaf_bound(self, node: LiteralNode | Constant) -> int:
        if isinstance(node, Constant):
            return max(0, node.score)
        return self._leaves[node.leaf].bound if node.leaf >= 0 else 0

    def _score(self, args: Sequence[Node]) -> tuple[int, list[int], int, int, int]:
        """Return the fields ``scoring`` to ``varying`` of a `Program`.

        The root is known to be true, so only its scoring arguments are written, those with a variable score first.
        """
        scoring = [(arg, self._fixed(arg)) for arg in args if not isinstance(arg, Constant) and self._scores(arg)]
        scoring.sort(key=lambda pair: pair[1] is not None)
        fixed = sum(score or 0 for _, score in scoring)
        tree = any(isinstance(arg, Branch) for arg, _ in scoring)
        code: list[int] = []
        depth, varying = 0, 0
        for arg, score in scoring:
            if isinstance(arg, Branch):
                inner, frames = self._scored_branch(arg)
                code += inner
                depth = max(depth, frames)
            elif isinstance(arg, LiteralNode):  # a top-level literal is known to be true and may have no id
                code += (MATCH_ALL << 1, arg.leaf) if tree else (arg.leaf,)
            varying = len(code) if score is None else varying
        return (TREE if tree else SUM), code, depth, fixed, varying

    def _scores(self, node: Node) -> bool:
        return node.scores if isinstance(node, Branch) else isinstance(node, LiteralNode) and node.leaf != NO_LEAF

    def _fixed(self, root: Node) -> int | None:
        """Return the node's score if it is the same for every plain event that satisfies it, otherwise None."""
        if not isinstance(root, Branch):
            return self._fixed_leaf(root)
        done: dict[int, int | None] = {}
        for branch in postorder(root):
            result = [done.pop(id(arg)) if isinstance(arg, Branch) else self._fixed_leaf(arg) for arg in branch.args]
            known = [score for score in result if score is not None]
            fixed = None
            if len(known) == len(result) and branch.conjunction:
                fixed = sum(known)
            elif len(known) == len(result) and len(set(known)) == 1:
                fixed = known[0]
            done[id(branch)] = fixed
        return done[id(root)]

    def _fixed_leaf(self, node: LiteralNode | Constant) -> int | None:
        if isinstance(node, Constant):
            return node.score
        if node.leaf < 0:
            return 0
        weight = self._leaves[node.leaf].weight
        return None if weight is None else score_term(1.0, weight)

    def _compile_mode_score(self, mode_score: ModeScore) -> tuple[int, list[int], int, int, int, int]:
        """Return the fields ``scoring`` to ``bound`` of a `Program` in mode relaxed or threshold; nothing is fixed."""
        code, depth = self._scored_branch(Branch(True, mode_score.nodes, True))
        code = code[1:-1]  # frame 0 is the enclosing AND
        if not mode_score.possible:
            return TREE, code, depth, 0, len(code), sum(self._bound(node) for node in mode_score.nodes)
        code = [*split_int64(mode_score.needed), *split_int64(mode_score.possible), *code]
        return THRESHOLD, code, depth, 0, len(code), SCORE_SCALE

    def _scored_branch(self, root: Branch) -> tuple[list[int], int]:
        done: dict[int, tuple[list[int], int]] = {}
        for branch in postorder(root):
            code = [OPEN_AND if branch.conjunction else OPEN_OR]
            depth = 0
            for arg in branch.args:
                if isinstance(arg, LiteralNode):
                    code += (self._rows.row[arg.literal >> 1] << 1 | arg.literal & 1, arg.leaf)
                elif isinstance(arg, Constant):
                    code += (ADD, *split_int64(arg.score))
                else:
                    inner, frames = done.pop(id(arg))
                    code += inner
                    depth = max(depth, frames)
            done[id(branch)] = ([*code, CLOSE], depth + 1)
        return done[id(root)]


def leaf_words(program: Program) -> list[bool]:
    """Return which words of a score program are leaf numbers."""
    if program.scoring == SUM:
        return [True] * len(program.score)
    first = 4 if program.scoring == THRESHOLD else 0
    is_leaf = [False] * len(program.score)
    pos = first
    while pos < len(is_leaf):
        word = program.score[pos]
        if word >= 0:
            pos += 1
            is_leaf[pos] = program.score[pos] >= 0
        elif word == ADD:
            pos += 2
        pos += 1
    return is_leaf


def split_int64(number: int) -> tuple[int, int]:
    """Return the low and high int32 halves of an int64."""
    low, high = np.array([number], np.int64).view(np.int32).tolist()
    return low, high


def _and(parts: list[Fragment]) -> Fragment:
    """Compile an AND inside an OR as a stack frame. It takes the access set of its cheapest argument."""
    parts.sort(key=_PROBABILITY)
    code = list(chain.from_iterable(part.code for part in parts))
    cheapest = min(parts, key=attrgetter("cost"))
    return Fragment(
        math.prod(part.probability for part in parts),
        cheapest.cost,
        cheapest.access,
        [PUSH, len(code), *code, POP],
        1 + max(part.depth for part in parts),
    )


def _or(parts: list[Fragment]) -> Fragment:
    """Compile an OR inside an AND. Its access set is the union of its arguments' sets, if they all have one."""
    parts.sort(key=lambda part: (part.depth, -part.probability))
    code = list(chain.from_iterable(part.code for part in parts))
    code[-1] = POP_LAST if code[-1] == POP else code[-1] | LAST
    access = tuple(dict.fromkeys(chain.from_iterable(part.access for part in parts)))
    cost = sum(part.cost for part in parts)
    if MATCH_ALL in access:
        access, cost = (MATCH_ALL,), max(cost, 1.0)
    probability = 1 - math.prod(1 - part.probability for part in parts)
    exact = cost < math.inf and all(part.exact for part in parts)
    return Fragment(probability, cost, access, code, max(part.depth for part in parts), exact)
