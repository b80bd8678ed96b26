"""Checks a subscription for a rule editor, without an index, a broker or compiled kernels."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec

from tocsin.index.api import conversion
from tocsin.index.api.arguments import check_limits
from tocsin.index.api.conversion import EventInput, FilterText
from tocsin.index.api.results import Subscription
from tocsin.index.api.tables import Table, iterate_rows
from tocsin.index.tools.attribute_problems import AttributeProblem, tested_attributes
from tocsin.index.tools.subscription_problems import find_problems
from tocsin.schemas import records
from tocsin.schemas.codecs.wire_subscription import until_subscription
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.expression import Expression
from tocsin.schemas.json_result import JsonResult
from tocsin.schemas.limits import DEFAULT_LIMITS, Limits
from tocsin.schemas.semantics.lint.analysis import review_subscription
from tocsin.schemas.semantics.reference.oracle import in_scope, match_subscription
from tocsin.schemas.validation.cost import CostMeter
from tocsin.schemas.validation.likely_mistakes import drop_refuted
from tocsin.schemas.validation.rejections import Mistake


class CheckWarning(msgspec.Struct, JsonResult, frozen=True):
    """A likely mistake in a valid subscription.

    Attributes
    ----------
    code
        A stable reason code, such as ``filter.constant``.
    message
        The cause and the remedy. The wording may change between releases.
    path
        The field of the subscription that has the mistake, such as ``$.filter`` or ``$.scope``.
    """

    code: str
    message: str
    path: str


class CheckResult(msgspec.Struct, JsonResult, frozen=True):
    """The result of `check`.

    Attributes
    ----------
    fields
        The full names of the event fields that the filter, the scope and the alert policy read, in this order.
    cost
        The cost of the filter, the scope and ``until`` together. ``limits.cost`` bounds each of the three.
    warnings
        The likely mistakes.
    events
        The number of sample events within the scope.
    problems
        The fields that none of these events has, or whose values have another type than the subscription tests.
    """

    fields: tuple[str, ...]
    cost: float
    warnings: tuple[CheckWarning, ...]
    events: int
    problems: tuple[AttributeProblem, ...]


def check(
    subscription: FilterText | Mapping[str, Any] | Subscription,
    *,
    limits: Limits = DEFAULT_LIMITS,
    events: Iterable[EventInput] | Table = (),
) -> CheckResult:
    """Validate a subscription as a matcher and a job do, and describe it. This needs no broker and compiles no kernel.

    Parameters
    ----------
    subscription
        A filter, a mapping with the fields of a JSON subscription record, or a `Subscription`.
    limits
        The limits to enforce on the subscription, which can be lower than the job's.
    events
        Sample events, as for `Matcher.match_many`. Those outside the subscription's scope do not affect the result.

    Raises
    ------
    ValidationError
        The subscription would be rejected, or a sample event is invalid.

    Examples
    --------
    >>> result = check("data.ammount > 100", events=[{"data": {"amount": 250}}])
    >>> result.fields, result.cost
    (('data.ammount',), 0.0)
    >>> result.problems[0].message
    'no event has data.ammount; did you mean data.amount?'
    """
    check_limits(limits)
    body = conversion.to_pair(subscription)[1] if isinstance(subscription, Subscription) else subscription
    record, mistakes = review_subscription("check", conversion.to_body_text(body), limits)
    return summarise_check(record, mistakes, _read_events(events))


def summarise_check(
    subscription: records.Subscription, mistakes: Sequence[Mistake], events: Sequence[records.Event] = ()
) -> CheckResult:
    """Return the result of `check` for that of `review_subscription`."""
    until = until_subscription(subscription)
    trees = [tree for tree in (subscription.expression, subscription.scope, until and until.expression) if tree]
    fields = [name for tree in trees for name in tested_attributes(tree)]
    fields += () if subscription.alert is None else subscription.alert.attributes
    problems: list[AttributeProblem] = []
    if visible := [event for event in events if in_scope(subscription, event)]:
        in_effect = msgspec.structs.replace(subscription, not_before=None, not_after=None, paused=False)
        matches = [event for event in visible if match_subscription(in_effect, event) is not None]
        problems = find_problems(subscription, visible, matches)
    return CheckResult(
        fields=tuple(dict.fromkeys(fields)),
        cost=sum(map(_cost_of, trees)),
        warnings=tuple(CheckWarning(one.code, str(one), one.path) for one in drop_refuted(mistakes, visible)),
        events=len(visible),
        problems=tuple(problems),
    )


def _read_events(events: Iterable[EventInput] | Table) -> list[records.Event]:
    """Decode the samples. They have the default limits, because a customer's lower ones are meant for filters."""
    if isinstance(events, Mapping | str | bytes):
        raise TypeError("events takes several events; put a single one in a list")
    now = conversion.to_microseconds(None)
    decoded = []
    for position, event in enumerate(iterate_rows(events)):
        try:
            decoded.append(conversion.to_event_record(event, now, DEFAULT_LIMITS))
        except ValidationError as error:
            raise ValidationError(error.code, f"event {position}: {error.message}", error.path) from None
    return decoded


def _cost_of(tree: Expression) -> float:
    meter = CostMeter()
    meter.add(tree)
    return meter.cost()
