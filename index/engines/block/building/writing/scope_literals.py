"""Joins the patterns of a scope with the substrings that they require.

A pattern is decided too late to be part of a guard. A substring is found in the first phase, so it keeps an event from
the costly predicates of other tenants.
"""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from tocsin.index.primitives.text.literals import required_literals
from tocsin.schemas.expression import (
    And,
    Cidr,
    Contains,
    EndsWith,
    Exists,
    Expression,
    Glob,
    In,
    Matches,
    NotExists,
    NotIn,
    Or,
    Range,
    StartsWith,
)
from tocsin.schemas.predicates import iterate_leaves
from tocsin.schemas.records import Subscription
from tocsin.schemas.semantics.logic.flat_tree import conjuncts
from tocsin.schemas.semantics.logic.plain_patterns import plain_pattern
from tocsin.schemas.validation.cost import regex_of

MAX_TESTS = 8
"""A part of a scope gets this many tests. The longest substrings of a pattern are often common to all tenants."""

_MAX_DEPTH = 4
"""Deeper connectives of a scope imply nothing, which bounds the recursion."""


def add_scope_literals(subscriptions: Iterable[Subscription]) -> Iterator[Subscription]:
    """Yield equivalent subscriptions. One whose filter is cheap has nothing to shield, and stays as it is."""
    known: dict[int, tuple[Expression, Expression]] = {}  # by identity, so each entry keeps its scope alive
    for subscription in subscriptions:
        scope = subscription.scope
        if scope is not None and id(scope) not in known:
            parts = (part for part in conjuncts(scope) if any(map(_is_costly_pattern, iterate_leaves(part))))
            implied = [test for part in parts for test in _imply(part, _MAX_DEPTH)]
            known[id(scope)] = scope, And((*implied, scope)) if implied else scope
        joined = None if scope is None else known[id(scope)][1]
        if joined is scope or all(map(_is_cheap, iterate_leaves(subscription.expression))):
            yield subscription
        else:
            yield replace(subscription, scope=joined)


def _imply(part: Expression, depth: int) -> list[Expression]:
    """Return cheap tests, all of which hold whenever the part does."""
    if type(part) is And and depth:
        return [test for arg in part.args for test in _imply(arg, depth - 1)][:MAX_TESTS]
    if type(part) is Or and depth:
        branches = [_imply(arg, depth - 1) for arg in part.args]
        ranks = range(max(map(len, branches)) if branches and all(branches) else 0)
        return [Or(tuple(own[min(rank, len(own) - 1)] for own in branches)) for rank in ranks]
    if isinstance(part, Glob | Matches) and _is_costly_pattern(part):
        clauses = sorted(required_literals(regex_of(part)), key=lambda texts: -min(map(len, texts)))
        return [Or(tuple(Contains(part.attribute, text, True) for text in texts)) for texts in clauses[:MAX_TESTS]]
    return [part] if _is_cheap(part) else []


def _is_costly_pattern(leaf: Expression) -> bool:
    return isinstance(leaf, Glob | Matches) and plain_pattern(regex_of(leaf)) is None


def _is_cheap(node: Expression) -> bool:
    """Return whether a node is one of the common predicates that the first phase decides."""
    if isinstance(node, Range):
        return isinstance(node.attribute, str) and node.type != "time"
    if isinstance(node, In | NotIn | Exists | NotExists | StartsWith | EndsWith | Contains | Cidr | Glob | Matches):
        return isinstance(node.attribute, str) and not _is_costly_pattern(node)
    return False
