"""The format of the alert log, the internal topic from which the alert state is derived.

A *message* has a key and a value in MessagePack. It takes one or more records with that key, each of which starts with
a byte of flags. Only one writer at a time uses a key, so the records of different messages may interleave.

=======================  ========  ==================================================================
key                      writer    value
=======================  ========  ==================================================================
``events:TOPIC:NUMBER``  matching  a list of `AlertEvent`, in the order of that partition
``changes``              driver    `ChangeList`
``marker``               driver    `Marker`
``snapshot:TOKEN``       stage     an array's name and some of its bytes; an empty name ends the snapshot
=======================  ========  ==================================================================
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import groupby

import msgspec

from tocsin.index.alerts.messages import AlertEvent, Definition

EVENTS_PREFIX, CHANGES_KEY, MARKER_KEY, SNAPSHOT_PREFIX = b"events:", b"changes", b"marker", b"snapshot:"

MAX_AHEAD = 300_000_000
"""A timestamp that is more microseconds ahead than this is replaced, or it could silence a key for a long time."""

MESSAGE_BYTES = 250_000
"""The stage holds one decoded message of every partition while it merges them."""

_FIRST, _LAST = 1, 2
_encode = msgspec.msgpack.Encoder().encode


class ChangeList(msgspec.Struct, frozen=True, array_like=True):
    """Subscriptions with policies that are new, edited or removed. ``number`` increases within a run of the job."""

    number: int
    changed: list[Definition]
    removed: list[bytes]


class Marker(msgspec.Struct, frozen=True, array_like=True):
    """The end of a round: the clock after it and the driver's time, both in microseconds, and the memory limit."""

    clock: int
    now: int
    memory_bytes: int


decode_events = msgspec.msgpack.Decoder(list[AlertEvent]).decode
decode_changes = msgspec.msgpack.Decoder(ChangeList).decode
decode_marker = msgspec.msgpack.Decoder(Marker).decode
decode_snapshot_piece = msgspec.msgpack.Decoder(tuple[str, bytes]).decode


def alert_time(timestamp: int | None, now: int) -> int:
    """Return the time that policies use for an event with this timestamp. All three are in microseconds."""
    return now if timestamp is None or timestamp > now + MAX_AHEAD else timestamp


def event_messages(events: Iterable[AlertEvent]) -> Iterator[tuple[bytes, bytes]]:
    """Yield the key and value of each message for some events, which are in the order of their partitions."""
    for (topic, partition), own in groupby(events, lambda event: event.origin[:2]):
        key, held, size = b"%b%b:%d" % (EVENTS_PREFIX, topic.encode(), partition), [], 0
        for event in map(_encode, own):
            held.append(msgspec.Raw(event))
            if (size := size + len(event)) >= MESSAGE_BYTES:
                yield key, _encode(held)
                held, size = [], 0
        if held:
            yield key, _encode(held)


def split_message(value: bytes, record_bytes: int) -> Iterator[bytes]:
    """Yield the record values of a message, of at most ``record_bytes`` each."""
    size = record_bytes - 1
    for start in range(0, len(value), size):
        yield bytes([_FIRST * (start == 0) | _LAST * (start + size >= len(value))]) + value[start : start + size]


class MessageAssembler:
    """Joins records to messages. It skips a message whose beginning lies before the first record that it was given."""

    def __init__(self) -> None:
        self._open: dict[bytes, list[bytes]] = {}

    def add(self, key: bytes, value: bytes) -> bytes | None:
        """Return the message that this record completes, if any."""
        if value[0] & _FIRST:
            self._open[key] = []
        if key in self._open:
            self._open[key].append(value[1:])
            if value[0] & _LAST:
                return b"".join(self._open.pop(key))
        return None
