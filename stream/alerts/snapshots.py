"""Writes the alert state to the log as messages, and reads the log from a snapshot on."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

import msgspec

from tocsin.index.alerts.state import AlertState
from tocsin.stream.alerts.rounds import MessageSpool
from tocsin.stream.encoding.alert_log import SNAPSHOT_PREFIX, decode_snapshot_piece
from tocsin.stream.workers.rows import Kind
from tocsin.stream.workers.transaction_parts import Row

PIECE_BYTES = 16_000_000
"""Each piece has a transaction of its own."""


class Message(NamedTuple):
    """A message of the log, and the offset of its last record."""

    offset: int
    key: bytes
    value: bytes


_message_decoder = msgspec.msgpack.Decoder(Message)


def snapshot_rows(state: AlertState, token: str) -> Iterator[Row]:
    """Yield the messages of a snapshot. The state must not change meanwhile."""
    key = SNAPSHOT_PREFIX + token.encode()
    for name, array in state.to_arrays().items():
        data = array.view("u1")
        for start in range(0, max(len(data), 1), PIECE_BYTES):
            yield Kind.ALERT_LOG, key, msgspec.msgpack.encode((name, data[start : start + PIECE_BYTES].data))
    yield Kind.ALERT_LOG, key, msgspec.msgpack.encode(("", b""))


def restore(messages: Iterator[Message], token: str, folder: Path) -> tuple[AlertState, Iterator[Message]]:
    """Read messages up to the end of a snapshot. Return its state, and the other messages that were read.

    The log continues while a snapshot is written, so those messages come after the state.
    """
    key, others = SNAPSHOT_PREFIX + token.encode(), MessageSpool(folder)
    arrays: dict[str, bytearray] = defaultdict(bytearray)
    for message in messages:
        if message.key == key:
            name, data = decode_snapshot_piece(message.value)
            if not name:
                break
            arrays[name] += data
        elif not message.key.startswith(SNAPSHOT_PREFIX):
            others.add(b"", msgspec.msgpack.encode(message))
    return AlertState.from_arrays(arrays), _replay(others)


def _replay(spool: MessageSpool) -> Iterator[Message]:
    with closing(spool):
        for stream in spool.streams():
            yield from map(_message_decoder.decode, stream)
