"""Compiles flat clauses in bulk with kernels, and stores the programs of all clauses in columnar form.

The output equals that of `tocsin.index.block.compiler.programs.Compiler.compile`, which handles all other clauses.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import chain
from typing import NamedTuple

import numpy as np

from tocsin.index.block.compiler.clauses import Clauses
from tocsin.index.block.compiler.leaves import LeafTable
from tocsin.index.block.compiler.literals import LiteralTable
from tocsin.index.block.compiler.programs import MAX_COPIES, NO_SCORE, Compiler, Fragment, Program
from tocsin.index.block.compiler.score_trees import ScoreCompiler, ScoreProgram
from tocsin.index.block.format.layout import (
    ADD,
    MATCH_ALL,
    NO_LEAF,
    SUM,
    TAIL_LIMIT,
    THRESHOLD,
    Bools,
    Float64s,
    Int32s,
    Int64s,
    UInt8s,
)
from tocsin.index.columns.slices import slice_indices, starts_of
from tocsin.index.jit.kernel import kernel

_INSERTION_LIMIT = 48
"""Clauses of up to this many literals are sorted by insertion sort."""

_MAX_SIMPLE_LITERALS = TAIL_LIMIT - 2
"""A simple clause of up to this many literals always fits a `UNIT` or `LINEAR` posting: the tail holds its weights plus
those of p and q, and four words per literal are well below `WORDS_LIMIT`. Longer clauses also get a score program.
"""


class Literals(NamedTuple):
    """The literals of flat clauses, most selective first. The arrays are as in `Clauses`."""

    start: Int64s
    literal: Int32s
    leaf: Int32s


class Plan(NamedTuple):
    """The decisions and output sizes for each clause, computed before any program is written.

    Attributes
    ----------
    chosen
        int64 [clauses]: the index of the access literal, or -1.
    simple, bound
        bool, int64 [clauses]: as in `Programs`.
    lengths
        int64 [3, clauses]: the numbers of access predicates, parts and score program words. A clause whose posting
        holds its weights has no score program.
    """

    chosen: Int64s
    simple: Bools
    bound: Int64s
    lengths: Int64s

    @classmethod
    def of(cls, count: int) -> Plan:
        """Allocate a plan for ``count`` clauses."""
        chosen, bound = np.empty(count, np.int64), np.empty(count, np.int64)
        return cls(chosen, np.empty(count, np.bool_), bound, np.empty((3, count), np.int64))


class PartTable(NamedTuple):
    """The code of all parts (top-level conjuncts): first every literal, indexed by its number, then the subtrees.

    Attributes
    ----------
    probability, row, code_start, code
        As in `LiteralTable`.
    exact
        bool [parts]: whether the part is equivalent to the predicate ``row``.
    """

    probability: Float64s
    row: Int32s
    exact: Bools
    code_start: Int64s
    code: Int32s

    @classmethod
    def of(cls, literals: LiteralTable, trees: Sequence[Fragment]) -> PartTable:
        """Concatenate the code of the literals and the subtrees."""
        lengths = np.append(np.diff(literals.code_start), np.fromiter((len(tree.code) for tree in trees), np.int64))
        code = np.fromiter(chain.from_iterable(tree.code for tree in trees), np.int32)
        return cls(
            np.append(literals.probability, [tree.probability for tree in trees]),
            np.append(literals.row, np.array([tree.row for tree in trees], np.int32)),
            np.append(np.repeat(literals.exact, 2), np.ones(len(trees), np.bool_)),
            np.append(0, np.cumsum(lengths)),
            np.append(literals.code, code),
        )


class Programs(NamedTuple):
    """All compiled clauses in columnar form; see `Program` and `ScoreProgram` for the meanings.

    Attributes
    ----------
    access_start, access
        int64 [clauses + 1], int32: the access predicates.
    part_start, part, part_leaf
        int64 [clauses + 1], int32, int32: the parts and, for a simple clause, their leaves.
    simple, access_leaf
        bool, int32 [clauses]: whether the clause may be a `UNIT` or `LINEAR` posting; the leaf of its access literal.
    bound
        float64 [clauses]: the score bound.
    scoring, fixed, varying
        uint8, int64, int32 [clauses].
    score_start, score, names_leaf
        int64 [clauses + 1], int32, bool: the score programs, and which of their words are leaf numbers.
    parts
        The table that ``part`` indexes.
    depth, score_depth
        The largest stack depths of match programs and score programs.
    """

    access_start: Int64s
    access: Int32s
    part_start: Int64s
    part: Int32s
    part_leaf: Int32s
    simple: Bools
    access_leaf: Int32s
    bound: Float64s
    scoring: UInt8s
    fixed: Int64s
    varying: Int32s
    score_start: Int64s
    score: Int32s
    names_leaf: Bools
    parts: PartTable
    depth: int
    score_depth: int


def compile_clauses(
    clauses: Clauses, compiler: Compiler, scorer: ScoreCompiler, literals: LiteralTable, leaves: LeafTable
) -> Programs:
    """Compile all clauses: flat ones with kernels, and trees with ``compiler`` and ``scorer``."""
    trees = np.fromiter(clauses.trees, np.int64, len(clauses.trees))
    others = [compiler.compile(clause) for clause in clauses.trees.values()]
    scores = [scorer.compile(clause) for clause in clauses.trees.values()]
    sorted_literals, plan = _by_probability(clauses, literals), Plan.of(len(clauses.ordinal))
    plan_clauses(sorted_literals, literals.access_start, literals.has_row, literals.exact, leaves, plan)
    plan.simple[trees] = False
    plan.lengths[0, trees] = [len(other.access) for other in others]
    plan.lengths[1, trees] = [len(other.parts) for other in others]
    plan.lengths[2, trees] = [len(score.code) for score in scores]
    programs = _allocate(plan, literals, others, scores)
    is_flat = np.ones(len(clauses.ordinal), np.bool_)
    is_flat[trees] = False
    fill_parts(is_flat, sorted_literals, plan.chosen, literals.access_start, literals.access, programs)
    fill_scores(clauses.start, clauses.leaf, leaves, programs)
    _place_trees(trees, others, scores, len(literals.row), programs)
    return programs


def _allocate(plan: Plan, literals: LiteralTable, trees: Sequence[Program], scores: Sequence[ScoreProgram]) -> Programs:
    """Allocate `Programs` with the planned sizes and fill in the defaults."""
    count = len(plan.chosen)
    access_start, part_start, score_start = (starts_of(row, count) for row in plan.lengths)
    access, part, score = (np.empty(start[-1], np.int32) for start in (access_start, part_start, score_start))
    compiled = [c for p in trees for c, literal in zip(p.parts, p.literals, strict=True) if literal < 0]
    return Programs(
        access_start,
        access,
        part_start,
        part,
        part_leaf=np.full(len(part), NO_SCORE, np.int32),
        simple=plan.simple,
        access_leaf=np.full(count, NO_LEAF, np.int32),
        bound=plan.bound.astype(np.float64),
        scoring=np.full(count, SUM, np.uint8),
        fixed=np.zeros(count, np.int64),
        varying=np.zeros(count, np.int32),
        score_start=score_start,
        score=score,
        names_leaf=np.ones(len(score), np.bool_),
        parts=PartTable.of(literals, compiled),
        depth=max((part.depth for tree in trees for part in tree.parts), default=0),
        score_depth=max((own.depth for own in scores), default=0),
    )


def _by_probability(clauses: Clauses, literals: LiteralTable) -> Literals:
    """Return each clause's literals and leaves, most selective first."""
    sorted_literals = Literals(clauses.start, clauses.literal.copy(), clauses.leaf.copy())
    lengths = np.diff(clauses.start)
    if lengths.max(initial=0) <= _INSERTION_LIMIT:
        _insertion_sort(sorted_literals, literals.probability)
        return sorted_literals
    order = np.lexsort((literals.probability[sorted_literals.literal], np.repeat(np.arange(len(lengths)), lengths)))
    return Literals(clauses.start, sorted_literals.literal[order], sorted_literals.leaf[order])


def _place_trees(
    trees: Int64s, others: Sequence[Program], scores: Sequence[ScoreProgram], literals: int, programs: Programs
) -> None:
    """Copy the programs of tree clauses into the columns. Their subtrees are numbered from ``literals`` on."""

    def positions(start: Int64s) -> Int64s:
        return slice_indices(start[trees], np.diff(start)[trees])

    programs.access[positions(programs.access_start)] = _flat(other.access for other in others)
    part_ids = _flat(other.literals for other in others)
    branches = part_ids < 0
    part_ids[branches] = literals + np.arange(int(branches.sum()))
    programs.part[positions(programs.part_start)] = part_ids
    programs.score[positions(programs.score_start)] = _flat(score.code for score in scores)
    programs.bound[trees] = [score.bound for score in scores]
    programs.scoring[trees] = [score.kind for score in scores]
    programs.fixed[trees] = [score.fixed for score in scores]
    programs.varying[trees] = [score.varying for score in scores]
    mark_leaves(trees, programs)


def _flat(lists: Iterable[Iterable[int]]) -> Int32s:
    return np.fromiter(chain.from_iterable(lists), np.int32)


@kernel
def _insertion_sort(sorted_literals, probability):  # type: ignore[no-untyped-def]
    """Insertion-sort each clause's `Literals` in place by ``probability`` (float64 [literals])."""
    start, literal, leaf = sorted_literals
    for clause in range(len(start) - 1):
        for i in range(start[clause] + 1, start[clause + 1]):
            moved, its_leaf = literal[i], leaf[i]
            its_probability = probability[moved]
            j = i
            while j > start[clause] and probability[literal[j - 1]] > its_probability:
                literal[j], leaf[j] = literal[j - 1], leaf[j - 1]
                j -= 1
            literal[j], leaf[j] = moved, its_leaf


@kernel
def plan_clauses(sorted_literals, row_start, has_row, exact, leaves, plan):  # type: ignore[no-untyped-def]
    """Fill a `Plan`: choose each clause's most selective positive literal for access, and count its output.

    ``row_start`` is int64 [predicates + 1]; ``has_row`` and ``exact`` are bool [predicates], as in `LiteralTable`.
    """
    start, literal, leaf = sorted_literals
    for clause in range(len(plan.chosen)):
        chosen, bound = -1, np.int64(0)
        rows, scoring, is_uniform, implies = 1, 0, True, False
        for i in range(start[clause], start[clause + 1]):
            predicate = literal[i] >> 1
            if chosen < 0 and not literal[i] & 1:
                chosen = i
                rows, implies = row_start[predicate + 1] - row_start[predicate], exact[predicate]
            if leaf[i] >= 0:
                bound += leaves.bound[leaf[i]]
                scoring += 1
            is_uniform = is_uniform and has_row[predicate] and (leaf[i] < 0 or leaves.uniform[leaf[i]])
        simple, implied = is_uniform and rows == 1, implies and rows <= MAX_COPIES
        plan.chosen[clause], plan.simple[clause], plan.bound[clause] = chosen, simple, bound
        plan.lengths[0, clause] = rows
        plan.lengths[1, clause] = start[clause + 1] - start[clause] - (1 if implied else 0)
        fits = simple and start[clause + 1] - start[clause] <= _MAX_SIMPLE_LITERALS
        plan.lengths[2, clause] = 0 if fits else scoring


@kernel
def fill_parts(is_flat, sorted_literals, chosen, row_start, row, programs):  # type: ignore[no-untyped-def]
    """Write the access predicates and parts of the flat clauses to `Programs`.

    ``is_flat`` is bool [clauses] and ``chosen`` int64 [clauses]. ``row_start`` (int64 [predicates + 1]) and ``row``
    (int32) list the access predicates of each literal.
    """
    start, literal, leaf = sorted_literals
    access_start, part_start = programs.access_start, programs.part_start
    for clause in range(len(is_flat)):
        if not is_flat[clause]:
            continue
        pos, at = access_start[clause], chosen[clause]
        programs.access[pos] = MATCH_ALL
        if at >= 0:
            first = row_start[literal[at] >> 1]
            for i in range(access_start[clause + 1] - pos):
                programs.access[pos + i] = row[first + i]
        implied = part_start[clause + 1] - part_start[clause] < start[clause + 1] - start[clause]
        if implied:
            programs.access_leaf[clause] = leaf[at]
        to = part_start[clause]
        for i in range(start[clause], start[clause + 1]):
            if implied and i == at:
                continue
            programs.part[to] = literal[i]
            if not literal[i] & 1:
                programs.part_leaf[to] = leaf[i]
            to += 1


@kernel
def fill_scores(start, leaf, leaves, programs):  # type: ignore[no-untyped-def]
    """Write the `SUM` score programs that were planned: non-uniform leaves first, then uniform ones, in source order.

    ``start`` (int64 [clauses + 1]) and ``leaf`` (int32) are the columns of `Clauses`.
    """
    for clause in range(len(programs.simple)):
        to = programs.score_start[clause]
        if to == programs.score_start[clause + 1]:
            continue
        for fixes in (False, True):
            for i in range(start[clause], start[clause + 1]):
                if leaf[i] >= 0 and leaves.uniform[leaf[i]] == fixes:
                    programs.score[to] = leaf[i]
                    to += 1
                    if fixes:
                        programs.fixed[clause] += leaves.score[leaf[i]]
                    else:
                        programs.varying[clause] += 1


@kernel
def mark_leaves(trees, programs):  # type: ignore[no-untyped-def]
    """Set ``names_leaf`` for the score programs of the clauses ``trees`` (int64). A `SUM` has only leaves."""
    for clause in trees:
        if programs.scoring[clause] == SUM:
            continue
        start, stop = programs.score_start[clause], programs.score_start[clause + 1]
        for place in range(start, stop):
            programs.names_leaf[place] = False
        place = start + (4 if programs.scoring[clause] == THRESHOLD else 0)
        while place < stop:
            word = programs.score[place]
            if word >= 0:
                programs.names_leaf[place + 1] = programs.score[place + 1] >= 0
            place += 2 if word >= 0 else 3 if word == ADD else 1
