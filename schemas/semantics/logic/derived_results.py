"""Static analysis of derived attributes: the values that a function can return, and the predicates that this decides.

For example, ``length(x) < 0`` is never true, and ``month(x) <= 12`` is true whenever there is a month. A numeric result
is described by an interval and whether it is integral. A string result is described by its maximum length and the
characters it may contain. Facts about an inner function carry over where the outer function preserves them, as
``substring`` does for characters.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from functools import lru_cache
from typing import Final, NamedTuple, TypeAlias, TypeGuard

from tocsin.schemas.expression import (
    COUNT,
    FIELDS,
    Attribute,
    Contains,
    Derive,
    Exists,
    Expression,
    In,
    Matches,
    NotExists,
    NotIn,
    Range,
    Within,
)
from tocsin.schemas.functions.derived import FUNCTIONS, Args
from tocsin.schemas.functions.texts import fold
from tocsin.schemas.semantics.logic.intervals import AFTER_ALL, BEFORE_ALL, TEXTS, Interval, interval, point, prefix_of
from tocsin.schemas.values import Value


class Verdict(Enum):
    """What is known about a leaf without an event: it is never true, or it is true whenever its attribute exists."""

    NEVER = "never"
    WHEN_PRESENT = "when present"


class NumberDomain(NamedTuple):
    """The possible results of a function that returns numbers.

    Attributes
    ----------
    inside
        An interval that contains every result.
    integral
        Whether every result is an integer or an infinity.
    nan
        Whether NaN is a possible result.
    """

    inside: Interval
    integral: bool = False
    nan: bool = True


class StringDomain(NamedTuple):
    """The possible results of a function that returns strings.

    Attributes
    ----------
    fixed_by
        Functions that leave every character of a result unchanged.
    longest
        Maximum length in code points, or None if unknown.
    """

    fixed_by: tuple[Callable[[str], str], ...] = ()
    longest: int | None = None


ResultDomain: TypeAlias = NumberDomain | StringDomain | None
"""None means that there is never a result, as for the length of a number."""

ANY_NUMBER = Interval(float, BEFORE_ALL, AFTER_ALL)


def verdict(leaf: Expression) -> Verdict | None:
    """Return the verdict on a leaf in normal form, or None if its truth depends on the event.

    For ``not_in`` and ``not_exists``, the verdict applies to the corresponding positive leaf.
    """
    if not isinstance(leaf, _LEAVES) or not isinstance(leaf.attribute, Derive) or leaf.attribute.function == FIELDS:
        return None
    results = _results(leaf.attribute)
    if results is None or not _may_hold(leaf, results):
        return Verdict.NEVER
    return Verdict.WHEN_PRESENT if _must_hold(leaf, results) else None


def result_type(function: str) -> type | None:
    """Return ``str`` or ``float`` for a function whose results are all strings or all numbers."""
    if function == FIELDS:
        return None
    return str if isinstance(_RESULTS[function]((), StringDomain()), StringDomain) else float


_LEAVES = (In, NotIn, Range, Contains, Matches, Within, Exists, NotExists)


def _may_hold(leaf: Expression, results: NumberDomain | StringDomain) -> bool:
    match leaf:
        case In(_, values) | NotIn(_, values) | Within(_, values):
            return any(_possible(value, results) for value in values)
        case Range():
            accepted = interval(leaf)
            return accepted is None or _possible_inside(leaf, accepted, results)
        case Contains(_, text):
            return _possible(text, results)
        case Matches():
            return isinstance(results, StringDomain)
    return True


def _must_hold(leaf: Expression, results: NumberDomain | StringDomain) -> bool:
    """Return whether every possible result satisfies the leaf."""
    match leaf:
        case Range():
            accepted = interval(leaf)
            if isinstance(results, StringDomain):
                return accepted == TEXTS
            return accepted is not None and not results.nan and accepted.covers(results.inside)
        case In(_, values) | NotIn(_, values) | Within(_, values) if _is_enumerable(results):
            inside = {value for value in values if _possible(value, results)}
            return bool(len(inside) == results.inside.high[1] - results.inside.low[1] + 1)
    return False


def _is_enumerable(results: NumberDomain | StringDomain) -> TypeGuard[NumberDomain]:
    """Return whether the results form a bounded range of integers."""
    if isinstance(results, StringDomain) or results.nan or not results.integral:
        return False
    return results.inside.low[0] == results.inside.high[0] == 0


def _possible(value: Value, results: NumberDomain | StringDomain) -> bool:
    """Return whether a value is a possible result."""
    if isinstance(results, StringDomain):
        return isinstance(value, str) and _possible_text(value, results)
    place = point(value)
    return place is not None and results.inside.covers(place) and (not results.integral or place.integral)


def _possible_text(text: str, results: StringDomain) -> bool:
    short = results.longest is None or len(text) <= results.longest
    return short and all(function(letter) == letter for function in results.fixed_by for letter in text)


def _possible_inside(leaf: Range, accepted: Interval, results: NumberDomain | StringDomain) -> bool:
    """Return whether a range contains a possible result."""
    if isinstance(results, StringDomain):
        prefix = prefix_of(leaf)
        return accepted.kind is str and (prefix is None or _possible_text(prefix, results))
    return accepted.meets(results.inside) and (not results.integral or accepted.integral)


@lru_cache(1024)
def _results(attribute: Derive) -> ResultDomain:
    """Infer the possible results of a derived attribute, starting with the innermost function."""
    chain: list[Derive] = []
    inner: Attribute = attribute
    while isinstance(inner, Derive) and inner.function != FIELDS:
        chain.append(inner)
        inner = inner.of
    results: ResultDomain = None
    for place, step in enumerate(reversed(chain)):
        if place and FUNCTIONS[step.function].takes is (float if isinstance(results, StringDomain) else str):
            return None
        results = _RESULTS[step.function](step.args, results if isinstance(results, StringDomain) else StringDomain())
    return results


def _integers(low: int, high: int) -> Callable[[Args, StringDomain], ResultDomain]:
    results = NumberDomain(Interval(float, (0, low, 0), (0, high, 1)), integral=True, nan=False)
    return lambda args, source: results


def _remainder(args: Args, source: StringDomain) -> ResultDomain:
    if not args:  # the divisor is an attribute
        return NumberDomain(ANY_NUMBER)
    divisor = args[0]
    assert not isinstance(divisor, str)
    return NumberDomain(Interval(float, (0, -abs(divisor), 1), (0, abs(divisor), 0)))


def _length(args: Args, source: StringDomain) -> ResultDomain:
    high = AFTER_ALL if source.longest is None else (0, source.longest, 1)
    return NumberDomain(Interval(float, (0, 0, 0), high), integral=True, nan=False)


def _substring(args: Args, source: StringDomain) -> ResultDomain:
    given = [int(args[1])] if len(args) == 2 else []
    known = [] if source.longest is None else [source.longest]
    return StringDomain(source.fixed_by, min(given + known, default=None))


def _lower_ascii(letter: str) -> str:
    return letter.lower() if letter.isascii() else letter


_RESULTS: Final[dict[str, Callable[[Args, StringDomain], ResultDomain]]] = {
    "mod": _remainder,
    **dict.fromkeys(("add", "subtract", "multiply", "divide"), lambda args, source: NumberDomain(ANY_NUMBER)),
    "abs": lambda args, source: NumberDomain(Interval(float, (0, 0, 0), AFTER_ALL)),
    **dict.fromkeys(("round", "floor", "ceil"), lambda args, source: NumberDomain(ANY_NUMBER, integral=True)),
    "lower": lambda args, source: StringDomain((str.lower,)),
    "upper": lambda args, source: StringDomain((str.upper,)),
    "substring": _substring,
    "length": _length,
    COUNT: lambda args, source: _length(args, StringDomain()),
    "age": lambda args, source: NumberDomain(ANY_NUMBER),
    "year": _integers(1, 9999),
    "month": _integers(1, 12),
    "day": _integers(1, 31),
    "weekday": _integers(1, 7),
    "week": _integers(1, 53),
    **dict.fromkeys(("period_start", "time_of_day"), lambda args, source: StringDomain()),
    **dict.fromkeys(("to_time", "from_epoch_seconds", "from_epoch_millis"), lambda args, source: StringDomain()),
    "to_number": lambda args, source: NumberDomain(ANY_NUMBER),
    "hour": _integers(0, 23),
    **dict.fromkeys(("minute", "second"), _integers(0, 59)),
    "~fold": lambda args, source: StringDomain((fold,)),
    **dict.fromkeys(("words", "~words", "~signed_words"), lambda args, source: StringDomain((_lower_ascii,))),
    **dict.fromkeys(("unaccent", "~whole", "~joined", "~signed_joined", "~tags"), lambda args, source: StringDomain()),
    **dict.fromkeys(
        ("stem", "~stem", "~phrases", "~gapless", "~undivided_joined"), lambda args, source: StringDomain()
    ),
    "~reverse": lambda args, source: source,
    "~instant": lambda args, source: NumberDomain(ANY_NUMBER, integral=True, nan=False),
    **dict.fromkeys(("~version", "~address"), lambda args, source: StringDomain()),
}
"""For each function, its possible results given its arguments and, for string functions, its possible inputs."""
