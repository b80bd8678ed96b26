"""The values that `tocsin.Matcher` takes and returns."""

from __future__ import annotations

from datetime import datetime
from typing import Any

import msgspec

from tocsin.schemas.records import AlertStatus, Mode
from tocsin.schemas.values import Value


class _KeywordFields(msgspec.Struct, frozen=True, kw_only=True):
    """Fields of `Subscription` that come last, so that the fields of its subclasses keep their positions."""

    alert: dict[str, Any] | None = None


class Subscription(_KeywordFields, frozen=True):
    """A subscription with its filter as text: the arguments of `Matcher.add`, and the topic that a job writes to."""

    id: str
    filter: str
    priority: float = 0.0
    mode: Mode = "all"
    threshold: float | None = None
    not_before: datetime | None = None
    not_after: datetime | None = None
    labels: dict[str, str] = {}
    topic: str | None = None


class Match(msgspec.Struct, frozen=True, gc=False):
    """A subscription that an event satisfies, with the score and labels that a notification would carry."""

    id: str
    score: float
    labels: dict[str, str]


class Alert(msgspec.Struct, frozen=True):
    """A notification of a subscription that has an alert policy.

    Attributes
    ----------
    id, score, labels
        As in `Match`. The score is 0 if the event does not match.
    key
        The values of each attribute in the policy's ``per``.
    status
        ``firing``, ``silent`` or ``resolved``.
    time
        The time of the event that it cites. For ``silent`` that is the key's last match.
    """

    id: str
    score: float
    labels: dict[str, str]
    key: dict[str, list[Value | None]]
    status: AlertStatus
    time: datetime


class PredicateResult(msgspec.Struct, frozen=True, repr_omit_defaults=True):
    """The outcome of one predicate for one event.

    Attributes
    ----------
    filter
        The predicate as text, without any ``not`` around it.
    holds
        Whether the predicate is true for the event.
    values
        The event's values that the predicate tested; empty if the attribute is absent.
    wrong_type
        If no value has the type that the predicate tests, a message with a remedy.
    hint
        If the predicate probably misreads the event for another reason, a message with a remedy.
    """

    filter: str
    holds: bool
    values: tuple[Value, ...]
    wrong_type: str | None = None
    hint: str | None = None


class Explanation(msgspec.Struct, frozen=True):
    """Why a subscription does or does not match an event.

    Attributes
    ----------
    matches
        Whether the subscription matches.
    score
        The score of the match, or None.
    in_time
        Whether the event's time is between ``not_before`` and ``not_after``.
    predicates
        Every predicate of the filter, from left to right.
    blocking
        The fewest predicates whose outcome would have to change for the filter to hold; empty if it holds.
    """

    matches: bool
    score: float | None
    in_time: bool
    predicates: tuple[PredicateResult, ...]
    blocking: tuple[PredicateResult, ...]
