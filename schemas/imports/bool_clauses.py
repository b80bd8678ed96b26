"""Lucene's Boolean query, the intermediate form of full-text queries.

Its clauses stay apart until the whole query is read, because ``minimum_should_match`` counts them, and because a query
string merges the clauses of adjacent words with those around them.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Literal, NamedTuple, TypeAlias

from msgspec.structs import replace

from tocsin.schemas.expression import And, Expression, In, Keywords, Not, Or
from tocsin.schemas.imports.bool_options import at_least, minimum_should_match
from tocsin.schemas.imports.parts import combine, next_depth

Occur: TypeAlias = Literal["must", "should", "must_not"]


class Clause(NamedTuple):
    """A query, and whether it is required, optional or prohibited."""

    occur: Occur
    query: Query


Query: TypeAlias = Expression | list[Clause]


class Boosted(list[Clause]):
    """Clauses under a boost, which keeps them from merging with those around them."""


def to_expression(query: Query, path: str, minimum: Any = None, depth: int = 0) -> Expression:
    """Convert a query; ``minimum`` is its ``minimum_should_match``.

    As in Elasticsearch, prohibited clauses alone match everything else.
    """
    if not isinstance(query, list):
        return query
    depth = next_depth(depth, path)
    args: dict[Occur, list[Expression]] = {"must": [], "should": [], "must_not": []}
    for occur, inner in query:
        args[occur].append(to_expression(inner, path, None, depth))
    required, optional = args["must"], args["should"]
    least = 0 if minimum is None else minimum_should_match(minimum, len(optional), path)
    least = least if required else max(least, 1)
    if optional and least == len(optional):
        required += optional
    elif optional:
        counted = [apply_boost(arg, None) for arg in optional] if least > 1 else _merge_keywords(optional, "any")
        required.append(at_least(least, counted))
    return combine(And, [*_merge_keywords(required, "all"), *map(Not, args["must_not"])])


def any_of(args: Iterable[Expression]) -> Expression:
    """Return the flat disjunction of the arguments."""
    return combine(Or, [inner for arg in args for inner in (arg.args if isinstance(arg, Or) else (arg,))])


def boost_query(query: Query, factor: float) -> Query:
    """Like `apply_boost`, for a query."""
    if isinstance(query, list):
        return Boosted(Clause(occur, boost_query(inner, factor)) for occur, inner in query)
    return query if factor == 1 else apply_boost(query, factor)


def apply_boost(expression: Expression, factor: float | None) -> Expression:
    """Multiply the weights of the predicates that score by a factor, or remove them if it is None."""
    match expression:
        case And(args) | Or(args):
            return type(expression)(tuple(apply_boost(arg, factor) for arg in args))
        case Not(arg) if factor is None:
            return Not(apply_boost(arg, None))
        case In() | Keywords():
            listed = expression.values if isinstance(expression, In) else expression.all or expression.any or ()
            weights = expression.weights or (1.0,) * len(listed)
            return replace(expression, weights=None if factor is None else tuple(one * factor for one in weights))
    return expression


def _merge_keywords(args: list[Expression], quantifier: str) -> list[Expression]:
    """Merge the unweighted single keywords of each attribute into one predicate, at the place of the first."""
    groups: dict[Any, list[Any]] = {}
    for place, arg in enumerate(args):
        if isinstance(arg, Keywords) and not (arg.prefix or arg.weights) and len(arg.all or arg.any or ()) == 1:
            groups.setdefault(arg.attribute, []).append(arg)
        else:
            groups[place] = [arg]
    merged = []
    for first, *rest in groups.values():
        if rest:
            words: Any = {quantifier: tuple(dict.fromkeys((one.all or one.any)[0] for one in (first, *rest)))}
            first = Keywords(first.attribute, **words)
        merged.append(first)
    return merged
