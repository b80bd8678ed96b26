"""The values that `tocsin.Client` returns, and its own error."""

from __future__ import annotations

import msgspec

from tocsin.schemas.errors import TocsinError
from tocsin.schemas.json_result import JsonResult


class WaitTimeout(TocsinError, TimeoutError):
    """The job did not index a change in time. The change is in Kafka, and the job will still process it."""


class Receipt(msgspec.Struct, JsonResult, frozen=True):
    """Where the brokers stored a record."""

    topic: str
    partition: int
    offset: int

    def __str__(self) -> str:
        return f"{self.topic}, partition {self.partition}, offset {self.offset}"


class DeadLetter(msgspec.Struct, JsonResult, frozen=True):
    """A record that the job rejected.

    Attributes
    ----------
    reason, message
        The reason code, and the cause with its remedy.
    topic, partition, offset
        Where the record came from.
    timestamp
        When it was rejected, in milliseconds since the epoch.
    key, value, headers
        Those of the rejected record.
    truncated
        Whether the key or the value was cut to fit the dead-letter topic.
    event_timestamp
        The timestamp of a rejected event, if it had one and the job recorded it, which release 0.2.0 did not.
    destination
        The topic that did not take a valid record. A replay sends it only there.
    """

    reason: str
    message: str
    topic: str
    partition: int
    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...] = ()
    truncated: bool = False
    event_timestamp: int | None = None
    destination: str | None = None

    @property
    def origin(self) -> Receipt:
        """The position of the rejected record."""
        return Receipt(self.topic, self.partition, self.offset)


class Replay(msgspec.Struct, JsonResult, frozen=True):
    """The dead letters that were sent again, and the others, each with the reason why it was skipped."""

    sent: list[DeadLetter]
    skipped: list[tuple[DeadLetter, str]]


class Replacement(msgspec.Struct, JsonResult, frozen=True):
    """The number of subscriptions that a replacement added, changed, removed and left as they were.

    An id that the job has only rejected counts as absent, if the client can read the state topic.
    """

    added: int
    changed: int
    removed: int
    unchanged: int
