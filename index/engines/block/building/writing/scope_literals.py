"""Joins the patterns of a scope with the substrings that they require.

A pattern is decided too late to be part of a guard. A substring is found in the first phase, so it keeps an event from
the costly predicates of other tenants.
"""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from tocsin.index.primitives.text.literals import required_literals
from tocsin.schemas.expression import And, Contains, Expression, Glob, Matches, Or
from tocsin.schemas.records import Subscription
from tocsin.schemas.semantics.logic.flat_tree import conjuncts
from tocsin.schemas.semantics.logic.plain_patterns import plain_pattern
from tocsin.schemas.validation.cost import regex_of

MAX_SUBSTRINGS = 3
"""A pattern gets this many of its longest substrings, because the longest may be common to all tenants."""


def add_scope_literals(subscriptions: Iterable[Subscription]) -> Iterator[Subscription]:
    """Yield equivalent subscriptions."""
    known: dict[int, tuple[Expression, Expression]] = {}  # by identity, so each entry keeps its scope alive
    for subscription in subscriptions:
        if (scope := subscription.scope) is None:
            yield subscription
            continue
        if id(scope) not in known:
            implied = [test for part in conjuncts(scope) for test in _imply(part)]
            known[id(scope)] = scope, And((*implied, scope)) if implied else scope
        _, joined = known[id(scope)]
        yield subscription if joined is scope else replace(subscription, scope=joined)


def _imply(part: Expression) -> list[Expression]:
    """Return tests of substrings that hold whenever a pattern does, or one of several alternative patterns."""
    if type(part) is not Or:
        return _list_substrings(part)
    alternatives = [_list_substrings(arg) for arg in part.args]
    if not alternatives or not all(alternatives):
        return []
    ranks = range(max(map(len, alternatives)))
    return [Or(tuple(own[min(rank, len(own) - 1)] for own in alternatives)) for rank in ranks]


def _list_substrings(leaf: Expression) -> list[Expression]:
    if not isinstance(leaf, Glob | Matches) or plain_pattern(regex := regex_of(leaf)) is not None:
        return []
    clauses = sorted(required_literals(regex), key=lambda texts: -min(map(len, texts)))
    return [Or(tuple(Contains(leaf.attribute, text, True) for text in texts)) for texts in clauses[:MAX_SUBSTRINGS]]
