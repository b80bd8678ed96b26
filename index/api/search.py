"""Matches event blocks against a snapshot and returns `Match` objects.

A kernel writes all matches as JSON, and one call of the decoder creates the objects. That is several times as fast as
creating them from Python.
"""

from __future__ import annotations

import msgspec
import numpy as np

from tocsin.index.api.results import Match
from tocsin.index.events.event_block import EventBlock
from tocsin.index.jit.kernel import inlined, kernel
from tocsin.index.search.reader import Snapshot
from tocsin.index.search.segment_columns import find_row, view_bytes
from tocsin.schemas.values import SCORE_SCALE

_decode_matches = msgspec.json.Decoder(list[list[Match]]).decode

_ID, _SCORE, _LABELS, _NO_LABELS, _ESCAPE, _HEX = (
    np.frombuffer(text, np.uint8)
    for text in (b'{"id":"', b'","score":', b',"labels":', b"{}", b"\\u00", b"0123456789abcdef")
)
_OPEN, _CLOSE, _END_OBJECT, _COMMA, _QUOTE, _BACKSLASH, _SPACE, _MINUS, _POINT, _ZERO = b'[]},"\\ -.0'

_MATCH_BYTES = 72
"""Bounds the text of a match besides its id and labels. A score has at most 13 digits and 20 decimals."""

_USUAL_BYTES = 112
"""The size of a match for which there is space at first."""


def match_block(snapshot: Snapshot, block: EventBlock) -> list[list[Match]]:
    """Return the matches of each event of a block."""
    event, segment, ordinal, score, _ = snapshot.match(block)
    if not len(event):
        return [[] for _ in range(block.size)]
    ids, labels, size = snapshot.id_columns.table, snapshot.label_columns.table, _USUAL_BYTES * len(event) + 4096
    while True:
        text = np.empty(size + 3 * block.size, np.uint8)
        if end := _write_matches(ids, labels, block.size, event, segment, ordinal, score, text):
            return _decode_matches(text.data[:end])
        size *= 4


def match_event(snapshot: Snapshot, block: EventBlock) -> list[Match]:
    """Return the matches of a block of one event."""
    return match_block(snapshot, block)[0]


@kernel
def _write_matches(ids, labels, events, event, segment, ordinal, score, text):  # type: ignore[no-untyped-def]
    """Write an array of each event's matches to ``text``. Return its length, or 0 if it may not fit.

    Each item is followed by a comma, which the end of its array overwrites.
    """
    text[0], n, i = _OPEN, 1, 0
    for own in range(events):
        text[n], n, first = _OPEN, n + 1, i
        while i < len(event) and event[i] == own:
            id_ = view_bytes(find_row(ids, segment[i], ordinal[i]))
            label = view_bytes(find_row(labels, segment[i], ordinal[i]))
            if n + _MATCH_BYTES + 6 * len(id_) + len(label) + 3 * (events - own) > len(text):
                return 0
            n = _write(_SCORE, text, _write_escaped(id_, text, _write(_ID, text, n)))
            n = _write(_LABELS, text, _write_score(score[i], text, n))
            n = _write(label, text, n) if len(label) else _write(_NO_LABELS, text, n)
            text[n], text[n + 1], n, i = _END_OBJECT, _COMMA, n + 2, i + 1
        n -= i > first
        text[n], text[n + 1], n = _CLOSE, _COMMA, n + 2
    text[n - 1] = _CLOSE
    return n


@inlined
def _write(data, text, n):  # type: ignore[no-untyped-def]
    for i in range(len(data)):
        text[n + i] = data[i]
    return n + len(data)


@inlined
def _write_escaped(data, text, n):  # type: ignore[no-untyped-def]
    for byte in data:
        if (byte < _SPACE) | (byte == _QUOTE) | (byte == _BACKSLASH):
            n = _write(_ESCAPE, text, n) + 2
            text[n - 2], text[n - 1] = _HEX[byte >> 4], _HEX[byte & 15]
        else:
            text[n], n = byte, n + 1
    return n


@inlined
def _write_score(score, text, n):  # type: ignore[no-untyped-def]
    """Write the exact decimal form of a fixed-point score, which exists because its scale is a power of two."""
    if score < 0:
        text[n], n = _MINUS, n + 1
    magnitude = np.uint64(~score) + np.uint64(1) if score < 0 else np.uint64(score)
    whole, fraction = np.int64(magnitude // np.uint64(SCORE_SCALE)), np.int64(magnitude % np.uint64(SCORE_SCALE))
    unit = 1
    while 10 * unit <= whole:
        unit *= 10
    while unit:
        text[n], n, whole, unit = _ZERO + whole // unit, n + 1, whole % unit, unit // 10
    if fraction:
        text[n], n = _POINT, n + 1
    while fraction:
        text[n], n, fraction = _ZERO + 10 * fraction // SCORE_SCALE, n + 1, 10 * fraction % SCORE_SCALE
    return n
