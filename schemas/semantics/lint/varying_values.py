"""Tells whether other values in a subscription can change its mistakes, so that many of one shape are checked once.

The values are plain by `tocsin.index.updates.loading.roles`, so none is empty, a level or an amount with a unit.
"""

from collections.abc import Sequence
from typing import Any

from tocsin.schemas.codecs.wire_subscription import SubscriptionFields
from tocsin.schemas.expression import And, Derive, In, Range
from tocsin.schemas.records import Subscription
from tocsin.schemas.semantics.lint.patterns import is_topic_name, is_type_name, may_have_wildcard
from tocsin.schemas.semantics.lint.sql_spellings import may_have_sql_spellings
from tocsin.schemas.semantics.lint.witnesses import may_be_constant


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
    """Return False only if none of these values, which all have one type, can get a valid leaf rejected."""
    call = getattr(leaf, "attribute", None)
    if type(call) is not Derive or type(leaf) is Range:  # a range that no result is in gets only a warning
        return False
    if call.function == "lower" and type(call.of) is str and type(leaf) is In and isinstance(values[0], str):
        return (text := "".join(values)) != text.lower()
    return True


def _may_warn_of_values(leaf: Any, values: Sequence[Any]) -> bool:
    attribute = getattr(leaf, "attribute", "")
    if not isinstance(attribute, str) or is_topic_name(attribute):
        return True
    return is_type_name(attribute) and isinstance(values[0], str) and may_have_wildcard("".join(values))
