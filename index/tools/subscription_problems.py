"""Finds the attributes of a whole subscription, with its alert policy, that do not fit sample events."""

from collections.abc import Iterator, Sequence
from functools import partial

from tocsin.index.tools.attribute_problems import AttributeProblem, find_attribute_problems
from tocsin.schemas.alerts import AlertPolicy
from tocsin.schemas.codecs.wire_subscription import until_subscription
from tocsin.schemas.expression import And, Exists
from tocsin.schemas.records import Event, Subscription
from tocsin.schemas.semantics.reference.alert_keys import silence_keys
from tocsin.schemas.validation.policy_warnings import describe_object, describe_several_keys, describe_text_amount


def find_problems(
    subscription: Subscription, events: Sequence[Event], matches: Sequence[Event]
) -> list[AttributeProblem]:
    """Return at most one problem for each attribute, given the events in the scope and those of them that match."""
    problems: dict[str, AttributeProblem] = {}
    for problem in (
        *find_attribute_problems(subscription.expression, events),
        *_find_policy_problems(subscription, events),
        *_find_misread_matches(subscription, matches),
    ):
        problems.setdefault(problem.attribute, problem)
    return list(problems.values())


def _find_policy_problems(subscription: Subscription, events: Sequence[Event]) -> list[AttributeProblem]:
    """Return the attributes of a policy that are objects or that no event has, and the problems of ``until``."""
    if (policy := subscription.alert) is None:
        return []
    names = policy.attributes
    until = until_subscription(subscription)
    tests = (*map(Exists, names), *(() if until is None else (until.expression,)))
    return [*_find_objects(names, events), *find_attribute_problems(And(tests), events)]


def _find_misread_matches(subscription: Subscription, matches: Sequence[Event]) -> Iterator[AttributeProblem]:
    """Yield the attributes of ``per`` whose several values form one key in a match, and an amount that is text."""
    if (policy := subscription.alert) is None:
        return
    checks = [(name, partial(_describe_set, policy, name)) for name in policy.per]
    if amount := policy.changed if policy.by else policy.sum:
        checks.append((amount, partial(describe_text_amount, policy)))
    for name, describe in checks:
        if messages := [message for event in matches if (message := describe(event))]:
            yield AttributeProblem(name, "misread", len(messages), messages[0])


def _describe_set(policy: AlertPolicy, name: str, event: Event) -> str | None:
    is_split = policy.silence and len(silence_keys([event.attributes.get(one, ()) for one in policy.per])) > 1
    return None if is_split else describe_several_keys(name, event)


def _find_objects(names: Sequence[str], events: Sequence[Event]) -> Iterator[AttributeProblem]:
    for name in names:
        lacking = (event for event in events if name not in event.attributes)
        firsts = (next((field for field in event.attributes if field.startswith(f"{name}.")), "") for event in lacking)
        if fields := list(filter(None, firsts)):
            yield AttributeProblem(name, "misread", len(fields), describe_object(name, fields[0]))
