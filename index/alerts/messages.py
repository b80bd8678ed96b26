"""The input and output of `tocsin.index.alerts.state.AlertState`. Times are microseconds since the epoch.

The job stores these structs in Kafka as MessagePack arrays, so a new field needs a default and goes last.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from tocsin.schemas.records import AlertStatus

Origin = tuple[str, int, int, bytes | None]
"""The topic, partition, offset and key of an event's record."""


class Definition(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A subscription with a policy, without its filter. The texts are as in a segment's columns."""

    id: bytes
    policy: bytes
    labels: bytes = b""
    topic: bytes = b""
    not_before: int | None = None
    not_after: int | None = None


class MatchGroup(msgspec.Struct, array_like=True, gc=False):
    """Matches of one event that have the same alert key and the same ``distinct`` attribute.

    ``key`` is canonical JSON, and ``values`` has an 8-byte digest of each value of the ``distinct`` attribute.
    """

    key: bytes
    ids: list[bytes]
    scores: list[int]
    values: bytes = b""


class AlertEvent(msgspec.Struct, array_like=True, gc=False):
    """An event as the policies see it.

    Attributes
    ----------
    time, timestamp
        The time that the rules use, and the event's own, which validity periods and notifications use.
    groups
        Its matches.
    observed
        Its keys for the ``on_change`` policies. Their open runs end unless the event matches them.
    origin, body, headers
        What its notifications cite: its position, its JSON, and the headers to copy in MessagePack.
    """

    time: int
    timestamp: int | None
    groups: list[MatchGroup]
    observed: list[bytes]
    origin: Origin = ("", 0, 0, None)
    body: bytes | None = None
    headers: bytes | None = None


class Firing(NamedTuple):
    """One alert.

    Attributes
    ----------
    cause
        The position of the event that caused it among the processed ones, or -1 if the clock did.
    subscription, status, key, points
        Its subscription, status, key as JSON and fixed-point score.
    cited
        The event that it cites. For ``silent`` that is the last match, without matches, body or headers.
    """

    cause: int
    subscription: Definition
    status: AlertStatus
    key: bytes
    points: int
    cited: AlertEvent
