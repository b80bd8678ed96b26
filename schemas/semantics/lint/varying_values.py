"""Tells whether other values in a subscription can change its mistakes, so that many of one shape are checked once.

The values are plain by `tocsin.index.updates.loading.roles`, so none is empty, a level or an amount with a unit.
"""

from collections.abc import Sequence
from typing import Any, Final

from tocsin.schemas.codecs.wire_subscription import SubscriptionFields
from tocsin.schemas.expression import FIELDS, And, Derive, In, Keywords, Range
from tocsin.schemas.functions.stems import STEM
from tocsin.schemas.predicates import chains_of
from tocsin.schemas.records import Subscription
from tocsin.schemas.semantics.lint.leaf_mistakes import review_leaf
from tocsin.schemas.semantics.lint.patterns import is_topic_name, is_type_name, may_have_wildcard
from tocsin.schemas.semantics.lint.sql_spellings import may_have_sql_spellings
from tocsin.schemas.semantics.lint.witnesses import may_be_constant

_SHORT_WORD: Final = 64
"""No analyser divides this many ASCII letters and digits."""


def may_change_warnings(
    subscription: Subscription, members: SubscriptionFields, varying: Sequence[tuple[Any, Sequence[Any]]]
) -> bool:
    """Return False only if the mistakes are the same with each of the values that is given beside a leaf."""
    leaves = {id(leaf): leaf for leaf, _ in varying}
    expression, scope = subscription.expression, subscription.scope
    trees = [] if scope is None else [scope]
    if subscription.mode == "all":
        trees += [expression] if scope is None else [expression, And((scope, expression))]
    return (
        any(_may_warn_of_values(leaf, values) for leaf, values in varying)
        or any(may_have_sql_spellings(text) for text in (members.filter, members.scope) if text is not None)
        or any(may_be_constant(tree, leaves) for tree in trees)
    )


def may_reject_values(leaf: Any, values: Sequence[Any]) -> bool:
    """Return False only if none of these values, which all have one type, can get an accepted leaf rejected."""
    call = getattr(leaf, "attribute", None)
    if type(call) is not Derive or type(leaf) is Range:  # a range that no result is in gets only a warning
        return False
    if isinstance(values[0], str):
        return not _are_possible_texts(leaf, call, values)
    # The results are a range of numbers or of integers, so its ends and one fraction decide.
    probes = {min(values), max(values), next((value for value in values if value % 1), values[0])}
    return any(review_leaf(In(call, (probe,))).has_rejection for probe in probes)


def _are_possible_texts(leaf: Any, call: Derive, values: Sequence[str]) -> bool:
    """Return True only if each function around the leaf's name leaves all these texts as they are."""
    functions = {one.function for _, calls in chains_of(call) for one in calls} - {FIELDS}
    if not functions or (functions == {STEM} and type(leaf) is Keywords):
        return True
    text = "".join(values)
    if not text.isascii():
        return functions == {"lower"} and type(leaf) is In and text == text.lower()
    if functions <= {"upper", "unaccent"} and text == text.upper():
        return not getattr(leaf, "ignore_case", False)
    are_words = text.isalnum() and max(map(len, values)) <= _SHORT_WORD
    return text == text.lower() and functions <= {"lower", "unaccent", *(("words", STEM) if are_words else ())}


def _may_warn_of_values(leaf: Any, values: Sequence[Any]) -> bool:
    attribute = getattr(leaf, "attribute", "")
    if not isinstance(attribute, str) or is_topic_name(attribute):
        return True
    return is_type_name(attribute) and isinstance(values[0], str) and may_have_wildcard("".join(values))
