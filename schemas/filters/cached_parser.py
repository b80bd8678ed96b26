"""A fast path for filter texts that caches parsed predicates by their text and scans only the connectives.

Unusual syntax and all errors fall back to the full parser, which is much slower but reports the cause.
"""

from __future__ import annotations

import re
from functools import cache
from typing import get_args

from tocsin.schemas.errors import ValidationError
from tocsin.schemas.expression import And, Expression, Leaf, Not, Or
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.functions.texts import analyser

CACHE_SIZE = 2**16
"""The maximum number of cached predicates. The cache is cleared when it is full."""

_TOKEN = re.compile(r"'[^']*+(?:''[^']*+)*+'|[\w.]++|[^\s\w]")
"""A token. As in the grammar, a dot joins adjacent characters into one word: ``1.and`` contains no connective."""

_UNUSUAL = re.compile(r"[\"`;]|--|/\*")
"""Syntax left to the full parser: quoted names and comments, which can contain connectives, and the semicolon."""

_REST_OF_LIST = re.compile(r"(?:[^()']++|'[^']*+')*+\)")
"""The rest of a list in parentheses."""

_LEAF_TYPES = get_args(Leaf)


class _Level:
    """The operands read so far at one level of parentheses, and whether the next one is negated."""

    def __init__(self) -> None:
        self.is_negated = False
        self._branches: list[Expression] = []
        self._conjuncts: list[Expression] = []

    def add(self, operand: Expression, connective: str) -> None:
        """Add an operand and the connective that follows it, or "" after the last operand."""
        self._conjuncts.append(Not(operand) if self.is_negated else operand)
        self.is_negated = False
        if connective != "and":
            self._branches.append(_joined(And, self._conjuncts))
            self._conjuncts = []

    def node(self) -> Expression:
        """Return the tree."""
        return _joined(Or, self._branches)


def try_parse_cached(text: str) -> Expression | None:
    """Parse a filter made of predicates, "and", "or", "not" and parentheses; return None for any other text."""
    if _UNUSUAL.search(text):
        return None
    levels = [_Level()]
    operand: Expression | None = None
    start, inner, between = -1, 0, False
    position = 0
    while found := _TOKEN.search(text, position):
        token, position = found[0], found.end()
        word = token.lower() if token.isalpha() else token
        if inner or (start >= 0 and token == "("):
            listed = None if inner else _REST_OF_LIST.match(text, position)
            if listed is not None:
                position = listed.end()
            else:
                inner += (token == "(") - (token == ")")
        elif word == "and" and between:
            between = False
        elif word in ("and", "or", ")"):
            operand = _predicate(text[start : found.start()]) if start >= 0 else operand
            if operand is None or (token == ")" and len(levels) == 1):
                return None
            levels[-1].add(operand, "" if token == ")" else word)
            operand = levels.pop().node() if token == ")" else None
            start = -1
        elif operand is not None:
            return None
        elif start < 0 and token == "(":
            levels.append(_Level())
        elif start < 0 and word == "not" and not levels[-1].is_negated:
            levels[-1].is_negated = True
        else:
            start = found.start() if start < 0 else start
            between = between or word == "between"
    operand = _predicate(text[start:]) if start >= 0 else operand
    if operand is None or len(levels) > 1:
        return None
    levels[0].add(operand, "")
    return levels[0].node()


def _joined(kind: type[And | Or], args: list[Expression]) -> Expression:
    return args[0] if len(args) == 1 else kind(tuple(args))


def _predicate(text: str) -> Expression | None:
    return _predicate_cache(analyser()).get(text.strip())


class _PredicateCache:
    """A cache of parsed predicates, keyed by their text."""

    def __init__(self) -> None:
        self._leaves: dict[str, Expression | None] = {}

    def get(self, text: str) -> Expression | None:
        """Return the leaf for a text, or None if the text is invalid or is not a single leaf."""
        if text not in self._leaves:
            if len(self._leaves) >= CACHE_SIZE:
                self._leaves.clear()
            try:
                tree = parse_filter(text)
            except ValidationError:  # not cached: a predicate can be too costly because of those before it
                return None
            self._leaves[text] = tree if isinstance(tree, _LEAF_TYPES) else None
        return self._leaves[text]


@cache
def _predicate_cache(analyser: str) -> _PredicateCache:
    """Return the process-wide cache for an analyser. The analyser determines which keywords are valid."""
    return _PredicateCache()
