"""Splits subscriptions into clauses. A subscription is the OR of its clauses, and a clause is a tree of literals."""

from __future__ import annotations

from array import array
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import numpy as np

from tocsin.index.block.compiler.conjuncts import ConjunctReader
from tocsin.index.block.compiler.fast_path import FastPathReader
from tocsin.index.block.compiler.leaves import Leaves
from tocsin.index.block.compiler.mode_scores import ModeScore, mode_score_of
from tocsin.index.block.compiler.nodes import Branch, LiteralNode, Node
from tocsin.index.block.format.layout import NO_LEAF, Int32s, Int64s
from tocsin.index.block.predicates.vocabulary import ALWAYS, Vocabulary
from tocsin.index.columns.slices import starts_of
from tocsin.index.events.event_block import TIME_ATTRIBUTE
from tocsin.index.logic.flat_elements import flatten_elements
from tocsin.index.logic.flat_tree import conjuncts
from tocsin.index.logic.normal_form import FALSE, can_score
from tocsin.index.logic.weighted_leaves import match_condition
from tocsin.schemas.expression import And, Expression, In, Or, Range
from tocsin.schemas.records import Subscription


class Clause(NamedTuple):
    """The AND of ``args``. In the modes relaxed and threshold, ``mode_score`` replaces their scores."""

    args: list[Node]
    mode_score: ModeScore | None = None


class Clauses(NamedTuple):
    """The clauses of all subscriptions, in columnar form.

    Attributes
    ----------
    ordinal
        int32 [clauses]: the subscription of each clause, ascending.
    start, literal, leaf
        int64 [clauses + 1], int32, int32: the literals of *flat* clauses, each with its scoring leaf or NO_LEAF. A flat
        clause is a conjunction of literals without a mode score.
    trees
        The other clauses by number. They have no literals in the columns.
    """

    ordinal: Int32s
    start: Int64s
    literal: Int32s
    leaf: Int32s
    trees: dict[int, Clause]


class ClauseReader:
    """Converts subscriptions to clauses and interns their predicates and leaves.

    Parameters
    ----------
    flattens
        Whether to apply `tocsin.index.logic.flat_elements`.

    Attributes
    ----------
    vocabulary, leaves
        The predicates and scoring leaves interned so far.
    """

    def __init__(self, flattens: bool = False) -> None:
        self._flattens = flattens
        self.vocabulary = Vocabulary()
        self.leaves = Leaves()
        self._fast_path = FastPathReader(self._test)
        self._independent = ConjunctReader(self._conjuncts)

    def read(self, subscriptions: Sequence[Subscription]) -> Clauses:
        """Return the clauses of all subscriptions. A subscription's ordinal is its index."""
        ordinals, lengths, forms = array("i"), array("i"), array("i")
        trees: dict[int, Clause] = {}
        fast_path = self._fast_path
        for ordinal, subscription in enumerate(subscriptions):
            result = fast_path.read(subscription.expression) if subscription.mode == "all" else None
            if result is None:
                for clause in self.clauses(flatten_elements(subscription) if self._flattens else subscription):
                    tests = [arg for arg in clause.args if isinstance(arg, LiteralNode)]
                    if clause.mode_score is not None or len(tests) < len(clause.args):
                        trees[len(ordinals)] = clause
                        tests = []
                    ordinals.append(ordinal)
                    lengths.append(len(tests))
                    forms.extend(map(fast_path.form, tests))
                continue
            validity = [fast_path.form(test) for test in self._validity(subscription)]
            fast_path.intern(result)
            for conjunction in result:
                ordinals.append(ordinal)
                lengths.append(len(conjunction) + len(validity))
                forms.extend(conjunction + validity)
        form = np.array(forms, np.int32)
        return Clauses(
            np.array(ordinals, np.int32),
            starts_of(lengths, len(lengths)),
            np.array(fast_path.literal, np.int32)[form],
            np.array(fast_path.leaf, np.int32)[form],
            trees,
        )

    def clauses(self, subscription: Subscription) -> Iterator[Clause]:
        """Yield a subscription's clauses. A subscription that is never true has none."""
        validity = self._validity(subscription)
        if subscription.mode == "all" and (nodes := self._independent.read(subscription.expression)) is not None:
            yield Clause([*nodes, *validity])
            return
        expression = match_condition(subscription)
        if expression == FALSE:
            return
        if subscription.mode != "all" or not isinstance(expression, Or):
            yield Clause([*self._conjuncts(expression), *validity], mode_score_of(subscription, self.node))
            return
        for branch in expression.args:
            yield Clause([*self._conjuncts(branch), *validity])

    def node(self, expression: Expression) -> Node:
        """Convert an expression in normal form to a tree."""
        return self._tree(expression) if isinstance(expression, And | Or) else self._test(expression)

    def _conjuncts(self, expression: Expression) -> list[Node]:
        return [self.node(arg) for arg in conjuncts(expression)]

    def _test(self, leaf: Expression) -> LiteralNode:
        if isinstance(leaf, In):
            values = self.vocabulary.listed(leaf.attribute, leaf.values)
            return LiteralNode(
                values.predicate << 1, self.leaves.add(values, leaf.weights) if can_score(leaf) else NO_LEAF
            )
        return LiteralNode(self.vocabulary.literal(leaf), NO_LEAF)

    def _tree(self, expression: And | Or) -> Node:
        """Convert a subtree without recursion, and flag each branch that contains a scoring leaf."""
        root = Branch(isinstance(expression, And), [], False)
        order = [root]
        work: list[tuple[Branch, And | Or]] = [(root, expression)]
        while work:
            branch, node = work.pop()
            for arg in node.args:
                if not isinstance(arg, And | Or):
                    branch.args.append(self._test(arg))
                elif not arg.args:
                    branch.args.append(
                        LiteralNode(ALWAYS, NO_LEAF)
                    )  # in normal form, only the true branch of an OR is empty
                else:
                    child = Branch(isinstance(arg, And), [], False)
                    branch.args.append(child)
                    order.append(child)
                    work.append((child, arg))
        for branch in reversed(order):
            branch.scores = any(
                arg.scores if isinstance(arg, Branch) else isinstance(arg, LiteralNode) and arg.leaf >= 0
                for arg in branch.args
            )
        return root

    def _validity(self, subscription: Subscription) -> list[LiteralNode]:
        if subscription.not_before is None and subscription.not_after is None:
            return []
        bounds = Range(TIME_ATTRIBUTE, ge=subscription.not_before, le=subscription.not_after)
        return [LiteralNode(self.vocabulary.range(bounds), NO_LEAF)]
