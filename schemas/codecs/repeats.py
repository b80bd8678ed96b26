"""The rule that exempts a subscription which was accepted before from the present limits and checks.

A record is a *repeat* if it decodes to the accepted version of its id, apart from ``paused`` and from whether its
dots match line breaks. A repeat is accepted, whatever has rejected it. So whoever rejects a record asks `read_repeat`
afterwards, and a new check needs no exception.

The check must be outside `decode_subscription` or depend on `Limits`, because stored subscriptions are decoded too.
"""

from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from tocsin.schemas.codecs.json_codec import decode_subscription, encode_subscription
from tocsin.schemas.codecs.wire_subscription import until_subscription
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.filters.dots import to_stored_text, without_dot_flags
from tocsin.schemas.filters.leaf_printer import format_tree
from tocsin.schemas.limits import DEFAULT_LIMITS, LIMIT_CODES, MAX_DEPTH, MAX_LEAVES, NO_LIMITS, Limits
from tocsin.schemas.records import Subscription
from tocsin.schemas.validation.cost import CostMeter
from tocsin.schemas.validation.rejections import MistakeError

FindAccepted = Callable[[str], Subscription | None]
"""Returns the accepted version of an id, or None if it has none."""

_METERED: Final = replace(NO_LIMITS, cost=2**50, work=2**50)
"""Limits that nothing reaches. Under `NO_LIMITS`, work is not counted at all."""

_LEAST_SIZE: Final = 2**12
_LEAST_WORK: Final = 2**18
_LEAST_COST: Final = 2**6
"""Room for what leaves no trace in a tree, such as parentheses or the search of a mapping."""


def may_be_repeat(error: ValidationError) -> bool:
    """Return whether the record that decoding has rejected is well formed, so that it may have been accepted before."""
    return isinstance(error, MistakeError) or error.code in LIMIT_CODES


def is_repeat(accepted: Subscription | None, subscription: Subscription) -> bool:
    """Return whether a subscription equals the accepted version of its id in all that a repeat must keep."""
    return accepted is not None and _content(accepted) == _content(subscription)


def read_repeat(accepted: Subscription | None, value: bytes) -> Subscription | None:
    """Return the subscription of a rejected JSON record if it is a repeat, and otherwise None.

    The record is read only within the limits that the accepted version needs, so hostile input is given up early.
    """
    if accepted is None:
        return None
    content = _content(accepted)
    try:
        subscription = decode_subscription(accepted.id, value, _limits_of(accepted, len(content)))
    except ValidationError:
        return None
    return subscription if _content(subscription) == content else None


def _content(subscription: Subscription) -> bytes:
    """Return what a repeat must keep. Comparing trees instead would be recursive, and would take true for 1."""
    labels = dict(sorted(subscription.labels.items()))
    if subscription.alert is not None and (until := until_subscription(subscription)) is not None:
        policy = replace(subscription.alert, until=to_stored_text(format_tree(until.expression)))
        subscription = replace(subscription, alert=policy)
    return without_dot_flags(encode_subscription(replace(subscription, paused=False, labels=labels)))


def _limits_of(accepted: Subscription, content_bytes: int) -> Limits:
    """Return limits for any spelling of a subscription. It has no more tokens, levels or values than its JSON bytes."""
    meter = CostMeter(_METERED)
    until = until_subscription(accepted)
    for tree in (accepted.expression, accepted.scope, None if until is None else until.expression):
        if tree is not None:
            meter.add(tree)
    size = _round_up(content_bytes, _LEAST_SIZE)
    return replace(
        _METERED,
        record_bytes=DEFAULT_LIMITS.record_bytes + size,
        depth=MAX_DEPTH,
        leaves=min(size, MAX_LEAVES),
        filter_tokens=size,
        list_length=size,
        attribute_length=size,
        cost=_round_up(2 * meter.cost(), _LEAST_COST),
        work=_round_up(2 * meter.work + content_bytes, _LEAST_WORK),
    )


def _round_up(amount: float, step: int) -> int:
    """Round to few distinct values, because the parser has a cache for each set of limits."""
    while step < amount:
        step *= 4
    return step
