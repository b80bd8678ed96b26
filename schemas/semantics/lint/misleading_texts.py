"""Rejects the parts of a filter text that read as something else, unless their spelling shows that they are meant."""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from tocsin.schemas.expression import Expression, Leaf, Not, NotIn
from tocsin.schemas.filters.leaf_printer import format_attribute, format_leaf
from tocsin.schemas.filters.shapes import COMMENT, NAME, STRING, remove_comments
from tocsin.schemas.filters.text_order import describe_misreading
from tocsin.schemas.filters.whole_names import unquote_name
from tocsin.schemas.predicates import chains_of, conditions_of, inputs_of, iterate_leaves, names_of
from tocsin.schemas.semantics.lint.leaves import SignedLeaf, guarded_names
from tocsin.schemas.semantics.lint.value_types import describe_types
from tocsin.schemas.semantics.logic.flat_tree import flat_tree
from tocsin.schemas.validation.misreadings import find_misreading, subject_name
from tocsin.schemas.validation.rejections import Rejection

_CODE: Final = "filter.misleading"

_CONFIRMED: Final = re.compile(
    rf"""{STRING}|{NAME}
    |(?:and|or|not)(?![\w.])|[\w.]++(?:\s*+\()?  # the parenthesis after any other word belongs to a call or a list
    |\(\s*+(?:(?P<name>{NAME}|@|\w++(?>\.\w++)*+)(?:\.\*)?|(?P<all>\*))\s*+\)""",
    re.VERBOSE | re.IGNORECASE,
)

_CALCULATION: Final = re.compile(
    rf"""{STRING}|{NAME}|{COMMENT}
    |(?P<left>[^\W\d][\w.]*+)(?P<sign>[/-])(?P<right>\w[\w.]*+(?>[/-]\w[\w.]*+)*+)(?!\s*+\()
        (?P<presence>(?=\s++(?:(?:not\s++)?exists|is\s++(?:not\s++)?null)\b))?
    |[\w.]++""",
    re.VERBOSE | re.IGNORECASE,
)
"""A quotient or a difference without spaces."""

_find_joining_sign = re.compile(r"[/-](?<=[\w.].)\w").search
"""A quick test that each `_CALCULATION` passes."""

_DOMAIN: Final = re.compile(r"(?:\.(?:com|org|edu|gov)|(?:kubernetes|k8s)\.io)\Z|(?:labels|annotations)\.\w+\.\w")
"""Other endings are common in the names of numbers, as in ``price.net`` and ``disk.io``."""


def find_misleading_leaves(
    text: str, expression: Expression, suspects: Sequence[SignedLeaf], leaves: Sequence[SignedLeaf]
) -> Iterator[Rejection]:
    """Yield a `Rejection` for each misleading leaf whose name the text never has in parentheses."""
    found = [
        (leaf, misreading)
        for leaf, is_negated in suspects
        if not (is_negated and type(leaf) is NotIn) and (misreading := find_misreading(leaf))
    ]
    if not found:
        return
    confirmed = _confirmed_names(text)
    guarded = guarded_names(leaves)
    denied = _denied_leaves(expression)
    for leaf, misreading in found:
        if subject_name(leaf) in confirmed or (type(leaf) is NotIn and guarded.issuperset(names_of(leaf))):
            continue
        sign = "not " * (id(leaf) in denied)  # in "a not glob …", a proposal replaces the negation too
        yield Rejection(
            f"{sign}{format_leaf(leaf):.200} {describe_misreading(misreading, sign)}; to keep its meaning, put the "
            f"name in parentheses, as in {sign}{format_leaf(leaf, is_confirmed=True):.400}",
            _CODE,
        )


def find_unquoted_names(text: str, suspects: Sequence[SignedLeaf]) -> Iterator[Rejection]:
    """Yield a `Rejection` for each name that is read as a calculation, such as ``example.org/team`` or ``eth-0``."""
    calculations = [leaf for leaf, _ in suspects if has_arithmetic(leaf)] if _find_joining_sign(text) else []
    if not calculations:
        return
    mistyped = {subject_name(leaf) for leaf in calculations if describe_types(leaf)}
    for found in _CALCULATION.finditer(text):
        if (left := found["left"]) is None:
            continue
        message = (
            f"{found[0]:.200} is read as a calculation; if it is a name, put it in double quotes, as in "
            f"{format_attribute(found[0]):.400}"
        )
        if left in mistyped:
            yield Rejection(f"{message}; otherwise compare its result with a number")
        elif _is_domain_and_key(found):
            yield Rejection(
                f"{message}; to keep its meaning, add spaces, as in {left:.200} / {found['right']:.200}", _CODE
            )


def _denied_leaves(expression: Expression) -> set[int]:
    """Return the identities of the nodes that stand directly under a NOT."""
    trees = [expression, *(tree for leaf in iterate_leaves(expression) for tree in conditions_of(leaf))]
    return {id(node.arg) for tree in trees for node in flat_tree(tree).nodes if type(node) is Not}


def has_arithmetic(leaf: Leaf) -> bool:
    """Return whether a leaf divides or subtracts, which a name without its quotes also does."""
    chains = (calls for attribute in inputs_of(leaf).values() for _, calls in chains_of(attribute))
    return any(call.function in ("divide", "subtract") for calls in chains for call in calls)


def _is_domain_and_key(found: re.Match[str]) -> bool:
    """Nobody asks whether a quotient exists, so there any dot marks a domain, unless both sides have one parent."""
    parent, dot, _ = found["left"].partition(".")
    if found["sign"] != "/" or not dot or found["right"][0].isdecimal() or found["right"].startswith(f"{parent}."):
        return False
    return found["presence"] is not None or _DOMAIN.search(found["left"]) is not None


def _confirmed_names(text: str) -> set[str]:
    found = _CONFIRMED.finditer(remove_comments(text))
    return {unquote_name(one["name"] or "") for one in found if one["name"] or one["all"]}
