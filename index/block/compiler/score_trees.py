"""Compiles the score program of a clause that is a tree.

A score program computes (truth, score) over the tree for one event. OPEN_AND, OPEN_OR and CLOSE bracket the branches,
a literal is followed by its leaf, and ADD by the two halves of an int64 constant. Arguments of the root that cannot
score are omitted. In mode threshold, the smallest matching sum and the largest possible sum precede the program.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from tocsin.index.block.compiler.clauses import Clause
from tocsin.index.block.compiler.leaves import Leaf
from tocsin.index.block.compiler.mode_scores import ModeScore
from tocsin.index.block.compiler.nodes import Branch, Constant, LiteralNode, Node, postorder
from tocsin.index.block.format.layout import ADD, CLOSE, MATCH_ALL, NO_LEAF, OPEN_AND, OPEN_OR, SUM, THRESHOLD, TREE
from tocsin.schemas.values import SCORE_SCALE, score_term


class ScoreProgram(Struct, frozen=True, gc=False):
    """The score of a clause.

    Attributes
    ----------
    kind, code, depth
        SUM, TREE or THRESHOLD; the leaves or the program; and its stack depth.
    fixed, varying
        The part of the fixed-point score that is the same for every matching plain event, and the length of the program
        prefix that computes the rest.
    bound
        The score bound: the sum of leaf bounds under an AND, and their maximum under an OR.
    """

    kind: int
    code: list[int]
    depth: int
    fixed: int
    varying: int
    bound: int


class _Scored(Struct, frozen=True, gc=False):
    """A compiled node. ``fixed`` is its score if that is the same for every plain event that satisfies it."""

    code: list[int]
    depth: int
    fixed: int | None
    bound: int


class ScoreCompiler:
    """Compiles score programs, given the id of each predicate and the scoring leaves."""

    def __init__(self, predicate_ids: Sequence[int], leaves: Sequence[Leaf]) -> None:
        self._predicate_ids = predicate_ids
        self._leaves = leaves
        self._known: dict[Node, _Scored] = {}  # literals, and the branches at the top of a clause

    def compile(self, clause: Clause) -> ScoreProgram:
        """Compile a clause. Its root is known to be true, so only its scoring arguments are written, variable first."""
        if clause.mode_score is not None:
            return self._compile_mode_score(clause.mode_score)
        scoring = [arg for arg in clause.args if arg.scores]
        is_tree = Branch in map(type, scoring)
        varying_code: list[int] = []
        fixed_code: list[int] = []
        depth, fixed, bound = 0, 0, 0
        for arg in scoring:
            scored = self._known.get(arg) or self._add(arg)
            code = scored.code
            if type(arg) is LiteralNode:  # it is true, and may have no id
                code = [MATCH_ALL << 1, arg.leaf] if is_tree else [arg.leaf]
            if scored.fixed is None:
                varying_code += code
            else:
                fixed_code += code
                fixed += scored.fixed
            depth = max(depth, scored.depth)
            bound += scored.bound
        return ScoreProgram(TREE if is_tree else SUM, varying_code + fixed_code, depth, fixed, len(varying_code), bound)

    def _compile_mode_score(self, mode_score: ModeScore) -> ScoreProgram:
        total = _combine(True, [self._known.get(node) or self._add(node) for node in mode_score.nodes])
        code = total.code[1:-1]  # frame 0 is the enclosing AND
        if not mode_score.possible:
            return ScoreProgram(TREE, code, total.depth, 0, len(code), total.bound)
        code = [*split_int64(mode_score.needed), *split_int64(mode_score.possible), *code]
        return ScoreProgram(THRESHOLD, code, total.depth, 0, len(code), SCORE_SCALE)

    def _add(self, node: Node) -> _Scored:
        if type(node) is LiteralNode:
            scored = self._compile_literal(node)
        elif isinstance(node, Constant):
            scored = _Scored([ADD, *split_int64(node.score)], 0, node.score, max(0, node.score))
        else:
            assert isinstance(node, Branch)
            scored = self._compile_branch(node)
        self._known[node] = scored
        return scored

    def _compile_literal(self, node: LiteralNode) -> _Scored:
        code = [self._predicate_ids[node.literal >> 1] << 1 | node.literal & 1, node.leaf]
        if node.leaf == NO_LEAF:
            return _Scored(code, 0, 0, 0)
        leaf = self._leaves[node.leaf]
        return _Scored(code, 0, None if leaf.weight is None else score_term(1.0, leaf.weight), leaf.bound)

    def _compile_branch(self, root: Branch) -> _Scored:
        known = self._known.get
        done: list[_Scored] = []
        for branch in postorder(root):
            args = [done.pop() if type(arg) is Branch else known(arg) or self._add(arg) for arg in branch.args]
            done.append(_combine(branch.conjunction, args))
        return done.pop()


def _combine(is_and: bool, args: Sequence[_Scored]) -> _Scored:
    code = [OPEN_AND if is_and else OPEN_OR]
    depth, bound = 0, 0
    fixed = 0 if is_and else args[0].fixed
    for arg in args:
        code += arg.code
        if arg.depth > depth:
            depth = arg.depth
        if is_and:
            bound += arg.bound
            fixed = None if fixed is None or arg.fixed is None else fixed + arg.fixed
        else:
            bound = max(bound, arg.bound)
            fixed = fixed if arg.fixed == fixed else None
    code.append(CLOSE)
    return _Scored(code, depth + 1, fixed, bound)


def split_int64(number: int) -> tuple[int, int]:
    """Return the low and high halves of an int64, each as an int32."""
    return ((number + 2**31) & (2**32 - 1)) - 2**31, number >> 32
