"""Recognises valid predicates that read as something else, such as ``level >= 'error'``, and finds what was meant.

Each can be meant as it is, so a filter text confirms one by putting the name in parentheses. The printer does that too.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from tocsin.schemas.expression import (
    FIELDS,
    Derive,
    EndsWith,
    Glob,
    In,
    Leaf,
    Matches,
    NotIn,
    Range,
    StartsWith,
)
from tocsin.schemas.predicates import chains_of
from tocsin.schemas.validation.bracketed_words import escape_bracketed_words
from tocsin.schemas.validation.impossible_texts import REGEX_PIECE, quote

_SCALES: Final = tuple(
    {word: rank for rank, words in enumerate(ranks) for word in words.split()}
    for ranks in (
        (
            *("trace verbose", "debug", "info information informational", "notice", "warn warning"),
            *("error err severe", "fatal critical crit", "alert", "emergency emerg panic"),
        ),
        ("info informational", "low minor", "medium moderate", "high major", "critical urgent"),
    )
)
"""The rank of each level of logs, and of each level of findings and tickets."""

_LOG_LEVELS: Final = frozenset(("trace", "debug", "info", "warn", "warning", "error", "fatal", "critical"))
"""These bounds are levels under any name but one of `_SORTED_NAME`. The others need a `_LEVEL_NAME`."""

_LEVEL_NAME: Final = re.compile(r"(?i)level|lvl|sev|prio|risk|urgency|impact|confidence|status")
_SORTED_NAME: Final = re.compile(r"(?i)(?:name|title|word|term|text|key|slug|tag|path|city)s?\Z")

_UNIT: Final = (
    r"(?:[nuµμm]?s|[mhdwk%]|[KMGTP]i|[kcm]m|kg|(?i:[kmgtp]i?b|[kmg]?bps|(?:m?sec|min|hr|second|milli|millisecond|minute"
    r"|hour|day|week|month|year|byte)s?))"
)
"""A single capital is likelier part of a code, as in 12A, 4K or 5G."""

_AMOUNT: Final = re.compile(
    rf"(?!0[0-9]|(?:19|20)[0-9]0s\Z)(-?[0-9]{{1,15}}(?:\.[0-9]{{1,9}})?) ?({_UNIT}(?: ?[0-9.]++{_UNIT}){{0,5}})"
)
"""Padded amounts and decades sort correctly as text."""

_FLAGS: Final = re.compile(r"(?:\(\?[-imsU]+\))*")
_STARTS: Final = ("^", r"\A")
_ENDS: Final = ("$", r"\z")
_ANY_TEXT: Final = r"(?:(?<!\\)\.|\[\^[^]]{1,20}\]|\[(?:\\[sSdDwW]){2}\]|\(\.\|\\[ns]\))(?:[*+]|\{[0-9]*,[0-9]*\})"
_OPEN_START: Final = re.compile(rf"(?:\((?:\?[a-zA-Z-]*:|\?P?<\w+>)?){{0,4}}{_ANY_TEXT}")
_OPEN_END: Final = re.compile(rf"{_ANY_TEXT}[)?*]*\Z")


class Misreading(NamedTuple):
    """Why a leaf misleads, and the leaf that was probably meant, if there is one.

    ``remedy`` is the part of a sentence that comes before that leaf, and is complete without it.
    """

    cause: str
    remedy: str
    meant: Leaf | None


def may_mislead(leaf: Any) -> bool:
    """Return False, quickly, for nearly all leaves in which `find_misreading` finds nothing."""
    kind = type(leaf)
    if kind is Range:  # both bounds must be suspect, so one decides
        bound = leaf.ge or leaf.gt or leaf.le or leaf.lt
        return type(bound) is str and is_suspect_bound(bound)
    if kind is NotIn:
        return "" in leaf.values
    if kind is Glob:
        return "[" in leaf.pattern
    return kind is Matches and _has_anchor(leaf.pattern)


def find_misreading(leaf: Leaf) -> Misreading | None:
    """Return how a leaf misleads. For ``!= ''``, the caller must look for a test of presence in the whole filter."""
    return _FINDERS[type(leaf)](leaf) if may_mislead(leaf) else None


def subject_name(leaf: Any) -> str:
    """Return the name inside all functions of a leaf's attribute, which is the one to put in parentheses."""
    attribute = leaf.attribute
    while isinstance(attribute, Derive):
        attribute = attribute.of
    return str(attribute)


def is_suspect_bound(text: str) -> bool:
    """Return whether a string is a level or an amount with a unit, which text order does not suit."""
    if text[:1].isalpha():
        return (word := text.lower()) in _SCALES[0] or word in _SCALES[1]
    return not text[-1:].isdigit() and _AMOUNT.fullmatch(text) is not None


def _has_anchor(pattern: str) -> bool:
    return "$" in pattern or "^" in pattern.replace("[^", "") or r"\A" in pattern or r"\z" in pattern


def _text_order(leaf: Range) -> Misreading | None:
    bounds = {end: text for end in ("gt", "ge", "lt", "le") if isinstance(text := getattr(leaf, end), str)}
    if leaf.type is not None or len(set(bounds.values())) < len(bounds):
        return None
    return _order_of_levels(leaf, bounds) or _order_of_amounts(leaf, bounds)


def _order_of_levels(leaf: Range, bounds: Mapping[str, str]) -> Misreading | None:
    words = [text.lower() for text in bounds.values()]
    name = subject_name(leaf)
    is_level = _LEVEL_NAME.search(name) or (_LOG_LEVELS.issuperset(words) and not _SORTED_NAME.search(name))
    scale = next((scale for scale in _SCALES if all(word in scale for word in words)), None)
    if scale is None or not is_level:
        return None
    ranks = dict(zip(bounds, sorted(scale[word] for word in words), strict=True))
    lowest = ranks["gt"] + 1 if "gt" in ranks else ranks.get("ge", 0)
    highest = ranks["lt"] - 1 if "lt" in ranks else ranks.get("le", len(scale))
    change_case = _case_of(leaf, next(iter(bounds.values())))
    levels = tuple(change_case(word) for word, rank in scale.items() if lowest <= rank <= highest)
    example = "'info' comes after 'error'" if scale is _SCALES[0] else "'low' comes after 'high'"
    meant = In(leaf.attribute, levels) if levels else None
    return Misreading(f"orders levels as text, in which {example}", "list the levels", meant)


def _case_of(leaf: Range, bound: str) -> Callable[[str], str]:
    function = leaf.attribute.function if isinstance(leaf.attribute, Derive) else None
    if function in ("lower", "words") or (function != "upper" and bound.islower()):
        return str.lower
    return str.upper if function == "upper" or bound.isupper() else str.title


def _order_of_amounts(leaf: Range, bounds: Mapping[str, str]) -> Misreading | None:
    amounts = [found for text in bounds.values() if (found := _AMOUNT.fullmatch(text))]
    if len(amounts) < len(bounds):
        return None
    unit = amounts[0][2]
    cause = "orders amounts as text, in which '300ms' comes after '15s'"
    remedy = "no function reads units, so publish the amount as a number"
    if type(leaf.attribute) is not str or any(found[2] != unit for found in amounts) or re.search("[0-9]", unit):
        return Misreading(cause, f"{remedy} in one unit, and compare numbers", None)
    numbers = sorted(float(found[1]) if "." in found[1] else int(found[1]) for found in amounts)
    ends: dict[str, Any] = dict(zip(bounds, numbers, strict=True))
    meant = Range(leaf.attribute, **ends) if len(set(numbers)) == len(numbers) else None
    return Misreading(cause, f"{remedy} in the unit {quote(unit)}, and compare numbers", meant)


def _not_empty(leaf: NotIn) -> Misreading | None:
    """An element is always present, and ``* != ''`` asks that no field is empty."""
    reads_all_fields = any(call.function == FIELDS for _, calls in chains_of(leaf.attribute) for call in calls)
    if leaf.strong or subject_name(leaf) == "@" or reads_all_fields:
        return None
    meant = NotIn(leaf.attribute, leaf.values, strong=True)
    return Misreading("also holds if the attribute is absent", "require a value", meant)


def _word_in_brackets(leaf: Glob) -> Misreading | None:
    if (escaped := escape_bracketed_words(leaf.pattern)) == leaf.pattern:
        return None
    cause = "has a word in brackets, which matches any one of its characters"
    return Misreading(cause, "escape the brackets", Glob(leaf.attribute, escaped, leaf.ignore_case))


def _one_anchor(leaf: Matches) -> Misreading | None:
    """An anchor at only one end shows that the author expects a search, unless a wildcard opens the other end."""
    flags = _FLAGS.match(leaf.pattern)[0]  # type: ignore[index]
    branches = list(_branches(leaf.pattern[len(flags) :]))
    anchors = [piece for branch in branches for piece in branch if piece in _STARTS or piece in _ENDS]
    is_enclosed = len(anchors) == 2 and "".join(branches[0][:1]) in _STARTS and "".join(branches[-1][-1:]) in _ENDS
    if is_enclosed or not any(map(_is_half_anchored, branches)):  # ^GET|POST$ means what its author thinks
        return None
    cause = "has an anchor at one end, but must match the whole value"
    return Misreading(cause, "allow any text at the other end", _search(leaf, flags, branches))


def _branches(pattern: str) -> Iterator[list[str]]:
    """Yield the pieces of each outermost alternative of a regular expression."""
    branch: list[str] = []
    depth = 0
    for found in REGEX_PIECE.finditer(pattern):
        depth += (found[0] == "(") - (found[0] == ")")
        if found[0] == "|" and not depth:
            yield branch
            branch = []
        else:
            branch.append(found[0])
    yield branch


def _is_half_anchored(branch: list[str]) -> bool:
    if len(branch) < 2 or branch[-1].startswith(r"\Q"):
        return False
    return (branch[0] in _STARTS and _lacks_end(branch)) or (branch[-1] in _ENDS and _lacks_start(branch))


def _lacks_start(branch: list[str]) -> bool:
    return set(branch).isdisjoint(_STARTS) and not _OPEN_START.match("".join(branch[:40]))


def _lacks_end(branch: list[str]) -> bool:
    return set(branch).isdisjoint(_ENDS) and not _OPEN_END.search("".join(branch[-40:]))


def _search(leaf: Matches, flags: str, branches: list[list[str]]) -> Leaf:
    """Return the leaf that finds a regular expression anywhere in a value, as far as its anchors allow."""
    is_multiline = "m" in flags
    is_prefix = "".join(branches[0][:1]) in _STARTS
    inner = branches[0][1:] if is_prefix else branches[0][:-1]
    is_literal = all(REGEX_PIECE.fullmatch(piece)["literal"] for piece in inner)  # type: ignore[index]
    if len(branches) == 1 and is_literal and flags in ("", "(?i)"):
        return (StartsWith if is_prefix else EndsWith)(leaf.attribute, "".join(one[-1] for one in inner), bool(flags))
    if "s" not in flags and not any("." in branch for branch in branches):
        flags = f"(?s){flags}"
    any_text = ".*" if flags.startswith("(?s)") and "-" not in flags else "(?s:.*)"
    opened = (
        any_text * (is_multiline or _lacks_start(one)) + "".join(one) + any_text * (is_multiline or _lacks_end(one))
        for one in branches
    )
    return Matches(leaf.attribute, flags + "|".join(opened))


_FINDERS: Final[Mapping[type, Callable[[Any], Misreading | None]]] = {
    Range: _text_order,
    NotIn: _not_empty,
    Glob: _word_in_brackets,
    Matches: _one_anchor,
}
