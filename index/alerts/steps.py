"""Converts events to the flat input of the kernel."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from hashlib import blake2b
from itertools import repeat
from typing import NamedTuple

import msgspec
import numpy as np

from tocsin.index.alerts import layout as at
from tocsin.index.alerts.layout import Int64s, Steps
from tocsin.index.alerts.messages import AlertEvent

_encode = msgspec.msgpack.Encoder().encode
_last_match_decoder = msgspec.msgpack.Decoder(tuple[bytes, AlertEvent])


class FlatEvents(NamedTuple):
    """The kernel's input, and for each of its groups the position of the event and the key.

    ``candidates`` is the number of matches that either fire or are suppressed, which those of ``silence`` never do.
    """

    steps: Steps
    events: list[int]
    keys: list[bytes]
    candidates: int


def flatten(events: Sequence[AlertEvent], first: int, slots: Mapping[bytes, int], rules: Int64s) -> FlatEvents:
    """Return the steps of some events. ``first`` is the sequence number of the first one."""
    owners, keys, sizes, data, ids, scores = list[int](), list[bytes](), list[int](), list[bytes](), [], []
    for position, event in enumerate(events):
        for group in event.groups:
            owners.append(position)
            keys.append(group.key)
            sizes.append(len(group.ids))
            data.append(group.values)
            ids += group.ids
            scores += group.scores
        for key in event.observed:
            owners.append(position)
            keys.append(key)
            sizes.append(1)
            data.append(b"")
            ids.append(b"")  # no subscription has this id
            scores.append(0)
    slot = np.fromiter(map(slots.get, ids, repeat(at.UNKNOWN)), np.int64, len(ids))
    for step in np.flatnonzero(slot == at.UNKNOWN).tolist():
        if not ids[step]:
            slot[step] = at.OBSERVATION
    group_of_step = np.repeat(np.arange(len(sizes)), sizes)
    known = np.flatnonzero(slot >= 0)
    awaiting = known[rules[slot[known], at.SILENCE] != 0]
    for number in np.unique(group_of_step[awaiting]).tolist():
        data[number] = _encode_last_match(keys[number], events[owners[number]])

    groups = np.empty((len(sizes), at.GROUP_COLUMNS), np.int64)
    digests = {key: blake2b(key, digest_size=16).digest() for key in set(keys)}
    groups[:, :2] = np.frombuffer(b"".join(map(digests.__getitem__, keys)), "<i8").reshape(-1, 2)
    owner = np.array(owners, np.int64)
    groups[:, at.EVENT] = first + owner
    groups[:, at.TIME] = np.array([event.time for event in events], np.int64)[owner]
    timestamps = [at.NEVER if event.timestamp is None else event.timestamp for event in events]
    groups[:, at.TIMESTAMP] = np.array(timestamps, np.int64)[owner]
    words = np.fromiter(map(len, data), np.int64, len(data)) // 8
    groups[:, at.DATA_STOP] = np.cumsum(words)
    groups[:, at.DATA_START] = groups[:, at.DATA_STOP] - words
    joined = np.frombuffer(bytearray().join(data), "<i8")
    steps = Steps(slot, np.array(scores, np.int64), group_of_step, groups, joined)
    return FlatEvents(steps, owners, keys, len(known) - len(awaiting))


def decode_last_match(arena: Int64s, blob: int) -> tuple[bytes, AlertEvent]:
    """Return the key and the event in the blob of a ``silence`` policy."""
    start = blob + at.BLOB_HEADER
    return _last_match_decoder.decode(arena[start + 1 : start + arena[blob + 1]].tobytes()[: arena[start]])


def _encode_last_match(key: bytes, event: AlertEvent) -> bytes:
    """Return a length and that many bytes of MessagePack, padded to whole words."""
    encoded = _encode((key, (event.time, event.timestamp, (), (), event.origin)))
    return len(encoded).to_bytes(8, "little") + encoded + bytes(-len(encoded) % 8)
