"""Remembers in the dead-letter topic which dead letters have been replayed.

A *mark* is a record with the header `MARK_HEADER`. Its value lists earlier offsets of its own partition, as JSON pairs
of a first and a last one. Retention therefore deletes no mark before its letters. The offsets of a consumer group would
expire between two outages, and could not leave out a letter whose replay has failed.
"""

from __future__ import annotations

import uuid
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress

import msgspec
from confluent_kafka import Message

from tocsin.schemas.errors import TocsinError
from tocsin.stream.apps.client.connection import Connection
from tocsin.stream.apps.client.reading.dead_letters import Selection
from tocsin.stream.apps.client.reading.reader import headers_of
from tocsin.stream.apps.client.replaying.replay import replay_into
from tocsin.stream.apps.client.results import DeadLetter, Replay
from tocsin.stream.apps.client.writing.sender import Sender
from tocsin.stream.base.common.deferred_signals import deferring_signals
from tocsin.stream.kafka.acls import check_topic_acl
from tocsin.stream.kafka.dead_letter_record import MARK_HEADER

RANGES_AT_ONCE = 200

Place = tuple[int, int]
"""A partition and an offset of the dead-letter topic."""

_decode_ranges = msgspec.json.Decoder(list[tuple[int, int]]).decode


def find_unmarked(selection: Selection, batches: Iterable[list[Message]], last: int | None) -> dict[Place, DeadLetter]:
    """Like `Selection.latest`, for the dead letters that no mark lists. ``batches`` must be the whole topic."""
    chosen: dict[Place, DeadLetter] = {}
    first: dict[int, int] = {}
    for record in (record for records in batches for record in records):
        partition, offset = record.partition() or 0, record.offset() or 0
        first.setdefault(partition, offset)
        for start, end in _marked_ranges(record):
            for marked in range(max(start, first[partition]), min(end + 1, offset)):
                chosen.pop((partition, marked), None)
        for letter in selection.select([record]):
            chosen[partition, offset] = letter
    return dict(sorted(chosen.items(), key=lambda pair: pair[1].timestamp)[-(last or 0) :])


def replay_and_mark(connection: Connection, letters: dict[Place, DeadLetter]) -> Replay:
    """Replay dead letters, and mark those that need no further replay: after each chunk, and after an error."""
    settings, result = connection.settings, Replay([], [])
    check_topic_acl(settings, connection.metadata(), settings.topics.dead_letters, "Write")
    marks = _Marks(connection, letters, result)
    try:
        replay_into(result, connection, letters.values(), marks.chunk)
    finally:
        marks.write()
    return result


class _Marks:
    """Marks the letters of a growing result."""

    def __init__(self, connection: Connection, letters: dict[Place, DeadLetter], result: Replay) -> None:
        self._connection, self._result = connection, result
        # By identity, because two notifications can have equal letters.
        self._places = {id(letter): place for place, letter in letters.items()}
        self._sent = self._skipped = 0

    @contextmanager
    def chunk(self) -> Iterator[None]:
        """Mark what the block sends, before Ctrl-C or SIGTERM can end the process."""
        with deferring_signals():
            yield
            self.write()

    def write(self) -> None:
        """Mark the letters that the result has gained since the last call."""
        new = Replay(self._result.sent[self._sent :], self._result.skipped[self._skipped :])
        done = {id(letter) for letter in (*new.sent, *(letter for letter, _ in new.skipped))}
        done -= {id(letter) for letter, _ in new.failed}
        _write_marks(self._connection, sorted(self._places[one] for one in done))
        self._sent += len(new.sent)
        self._skipped += len(new.skipped)


def _marked_ranges(record: Message) -> list[tuple[int, int]]:
    if any(name == MARK_HEADER for name, _ in headers_of(record)):
        with suppress(msgspec.DecodeError, UnicodeDecodeError):  # such a record marks nothing
            return _decode_ranges(record.value() or b"")
    return []


def _write_marks(connection: Connection, places: Sequence[Place]) -> None:
    try:
        with Sender(connection.settings, connection.settings.topics.dead_letters, connection) as sender:
            for partition, value in _encode_marks(places):
                key = uuid.uuid4().hex.encode()  # a compacted topic needs one, and must keep every mark
                sender.send(key, value, partition=partition, headers=[(MARK_HEADER, b"")])
    except TocsinError as error:
        raise TocsinError(f"records were replayed but not marked, so another replay repeats them: {error}") from error


def _encode_marks(places: Sequence[Place]) -> Iterator[tuple[int, bytes]]:
    """Yield the partition and the value of the marks for ascending places."""
    ranges: dict[int, list[list[int]]] = defaultdict(list)
    for partition, offset in places:
        if (own := ranges[partition]) and own[-1][1] == offset - 1:
            own[-1][1] = offset
        else:
            own.append([offset, offset])
    for partition, own in ranges.items():
        for start in range(0, len(own), RANGES_AT_ONCE):
            yield partition, msgspec.json.encode(own[start : start + RANGES_AT_ONCE])
