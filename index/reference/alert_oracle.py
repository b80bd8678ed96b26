"""The reference implementation of alert policies, against which the kernel is tested.

It follows the rules of ``docs/alerts.md`` literally, and has no memory limit. Times are in microseconds.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from tocsin.index.reference.oracle import match_subscription
from tocsin.schemas.alerts import AlertPolicy
from tocsin.schemas.records import AlertStatus, Event, Subscription
from tocsin.schemas.values import Value, value_key

RETENTION = 3_600_000_000
"""How much longer than its policy's longest duration an entry is kept."""

Key = tuple[frozenset[object], ...]
"""The set of values of each attribute in ``per``."""


class OracleAlert(NamedTuple):
    """A notification. ``cited`` is the ``origin`` of the event that it cites, and ``points`` a fixed-point score."""

    id: str
    status: AlertStatus
    key: Key
    points: int
    cited: object


@dataclass
class _Entry:
    newest: int
    expires: float = -math.inf
    notified: int | None = None
    window: dict[object, int] = field(default_factory=dict)
    run_start: int | None = None
    run_has_notified: bool = False
    pending_silence: OracleAlert | None = None
    awaits_resolved: bool = False


class AlertOracle:
    """Subscriptions with policies, and what they remember."""

    def __init__(self) -> None:
        self.clock: float = -math.inf
        self._subscriptions: dict[str, tuple[Subscription, AlertPolicy, dict[Key, _Entry]]] = {}

    def put(self, subscription: Subscription) -> None:
        """Add or replace a subscription. It keeps its state unless its policy changes."""
        old = self._subscriptions.pop(subscription.id, None)
        if subscription.alert is not None:
            entries = old[2] if old is not None and old[1] == subscription.alert else {}
            self._subscriptions[subscription.id] = subscription, subscription.alert, entries

    def remove(self, id_: str) -> None:
        """Remove a subscription and its state, if it exists."""
        self._subscriptions.pop(id_, None)

    def process(self, event: Event, origin: object = None, time: int | None = None) -> list[OracleAlert]:
        """Return an event's alerts, by id. ``time`` replaces the event's own, except for validity periods."""
        time = event.time if time is None else time
        assert time is not None
        return [alert for id_ in sorted(self._subscriptions) for alert in self._apply(id_, event, origin, time)]

    def advance(self, clock: int) -> list[OracleAlert]:
        """Move the clock forward, and return the silences that are due, by deadline."""
        self.clock = max(self.clock, clock)
        due = []
        for subscription, policy, entries in self._subscriptions.values():
            for key, entry in list(entries.items()):
                if entry.pending_silence is not None and (deadline := entry.newest + policy.silence) <= self.clock:
                    if subscription.not_after is None or deadline <= subscription.not_after:
                        due.append((deadline, entry.pending_silence))
                        entry.awaits_resolved = policy.resolved
                    entry.pending_silence = None
                if self._has_expired(entry):
                    del entries[key]
        return [alert for _, alert in sorted(due, key=lambda pair: pair[0])]

    def _apply(self, id_: str, event: Event, origin: object, time: int) -> Iterator[OracleAlert]:
        subscription, policy, entries = self._subscriptions[id_]
        key = tuple(value_set(event.attributes.get(name, ())) for name in policy.per)
        if not _is_valid(subscription, event.time) or (policy.on_change and not all(key)):
            return
        points = match_subscription(subscription, event)
        if points is None:
            if (entry := entries.get(key)) is not None and entry.run_start is not None:
                if entry.run_has_notified and policy.resolved:
                    yield OracleAlert(id_, "resolved", key, 0, origin)
                entry.run_start, entry.run_has_notified = None, False
            return
        counted = value_set(event.attributes.get(policy.distinct, ())) if policy.distinct else {object()}
        if not counted:
            return
        if key not in entries or self._has_expired(entries[key]):
            entries[key] = _Entry(time)
        entry, alert = entries[key], OracleAlert(id_, "firing", key, points, origin)
        if policy.silence:
            yield from _break_silence(policy, entry, alert, time)
        elif _is_due(policy, entry, set(counted), time) and not _cools_down(policy, entry, time):
            entry.notified, entry.run_has_notified, entry.window = time, policy.on_change, {}
            yield alert
        entry.newest = max(entry.newest, time)
        entry.expires = max(entry.expires, max(time, self.clock) + policy.longest + RETENTION)

    def _has_expired(self, entry: _Entry) -> bool:
        return entry.expires <= self.clock and entry.run_start is None and not entry.awaits_resolved


def value_set(values: tuple[Value, ...] | list[Value]) -> frozenset[object]:
    """Return an attribute's values in a form that is equal for equal sets. All NaNs count as one value."""
    return frozenset(value_key(value) if value == value else "nan" for value in values)


def _is_valid(subscription: Subscription, time: int | None) -> bool:
    start, end = subscription.not_before, subscription.not_after
    if time is None:
        return start is None and end is None
    return (start is None or start <= time) and (end is None or time <= end)


def _is_due(policy: AlertPolicy, entry: _Entry, counted: set[object], time: int) -> bool:
    if policy.count:
        window = entry.window | {value: max(time, entry.window.get(value, time)) for value in counted}
        start = max(window.values()) - policy.within
        entry.window = {value: seen for value, seen in window.items() if seen > start}
        return len(entry.window) >= policy.count
    if policy.on_change:
        entry.run_start = time if entry.run_start is None else entry.run_start
        return not entry.run_has_notified and (not policy.for_ or time - entry.run_start >= policy.for_)
    return True


def _cools_down(policy: AlertPolicy, entry: _Entry, time: int) -> bool:
    return bool(policy.cooldown) and entry.notified is not None and time < entry.notified + policy.cooldown


def _break_silence(policy: AlertPolicy, entry: _Entry, match: OracleAlert, time: int) -> Iterator[OracleAlert]:
    if entry.pending_silence is not None and time >= entry.newest + policy.silence:
        entry.awaits_resolved = policy.resolved
        yield entry.pending_silence
    if entry.awaits_resolved:
        yield match._replace(status="resolved")
    entry.pending_silence, entry.awaits_resolved = match._replace(status="silent"), False
