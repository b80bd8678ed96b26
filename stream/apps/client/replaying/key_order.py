"""Decides whether a dead letter is older than its key's latest record in a compacted topic.

The order in the events topic decides, because a key's timestamps can fall. It also shows the tombstones that a
destination has dropped by now. Timestamps count only where the events topic cannot tell.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import suppress
from hashlib import blake2b
from itertools import chain, groupby
from typing import NamedTuple

from confluent_kafka import TIMESTAMP_CREATE_TIME, Message

from tocsin.schemas.errors import TocsinError
from tocsin.stream.apps.client.connection import Connection
from tocsin.stream.apps.client.reading.reader import explained_errors
from tocsin.stream.apps.client.replaying.repetitions import first_position
from tocsin.stream.apps.client.replaying.truncated_letters import is_original
from tocsin.stream.apps.client.results import DeadLetter
from tocsin.stream.kafka import client_config
from tocsin.stream.kafka.ranges import read_range
from tocsin.stream.kafka.start_offsets import offsets_at
from tocsin.stream.records.messages import headers_of


class Version(NamedTuple):
    """A key's record. ``digest`` is None for a tombstone, and ``position`` is its `first_position`."""

    digest: bytes | None
    millis: int
    has_event_time: bool = False
    position: bytes = b""

    @staticmethod
    def of(record: Message) -> Version:
        """Return the version that a record is."""
        kind, millis = record.timestamp()
        position = first_position(headers_of(record), record.partition() or 0, record.offset() or 0)
        return Version(digest(record.value()), millis, kind == TIMESTAMP_CREATE_TIME, position)


class Doubt(NamedTuple):
    """A letter with its whole key, and that key's latest record in the destination."""

    letter: DeadLetter
    key: bytes
    version: Version

    @property
    def millis(self) -> int:
        """The letter's time. A notification has no original, so that of its rejection counts."""
        return self.letter.event_timestamp or self.letter.timestamp

    def is_outdated_by_time(self) -> bool | None:
        """Compare the timestamps. Return None if they are equal, or the version's is that of its arrival."""
        letter, version = self.letter, self.version
        if version.has_event_time and (letter.event_timestamp or letter.offset < 0):
            return None if version.millis == self.millis else version.millis > self.millis
        return False if version.millis < min(self.millis, letter.timestamp) else None

    def is_source(self, event: Message) -> bool:
        """Return whether the version can be a copy of an event with its key."""
        millis = event.timestamp()[1]
        has_its_time = not self.version.has_event_time or millis == self.version.millis or millis <= 0
        return has_its_time and digest(event.value()) == self.version.digest


def digest(value: bytes | None) -> bytes | None:
    """Return a short stand-in for a record's value."""
    return None if value is None else blake2b(value, digest_size=16).digest()


def judge(connection: Connection, doubts: Sequence[Doubt]) -> list[bool | None]:
    """Return whether each letter is outdated, or None if nothing tells."""
    is_open = (doubt for doubt in doubts if doubt.version.has_event_time or doubt.is_outdated_by_time() is None)
    verdicts = _search_events(connection, is_open)
    return [verdicts.get(id(doubt.letter), doubt.is_outdated_by_time()) for doubt in doubts]


def _search_events(connection: Connection, doubts: Iterable[Doubt]) -> dict[int, bool]:
    """Return whether each letter is outdated, by its identity. Leave out those whose originals cannot be read."""

    def source(doubt: Doubt) -> tuple[str, int]:
        return doubt.letter.topic, doubt.letter.partition

    verdicts: dict[int, bool] = {}
    for (topic, partition), group in groupby(sorted(doubts, key=source), source):
        if topic in connection.settings.topics.event_topics and partition >= 0:
            with suppress(TocsinError):
                verdicts |= _search_partition(connection, topic, partition, list(group))
    return verdicts


def _search_partition(connection: Connection, topic: str, partition: int, doubts: Sequence[Doubt]) -> dict[int, bool]:
    beginning = connection.metadata().beginnings(topic).get(partition, 0)
    end = connection.stable_end(topic).get(partition, 0)
    by_key: dict[bytes | None, Doubt] = {}  # the letters of a key have the same version
    by_offset: dict[int, list[Doubt]] = defaultdict(list)
    for doubt in doubts:
        if beginning <= doubt.letter.offset < end:
            by_key[doubt.key] = doubt
            by_offset[doubt.letter.offset].append(doubt)
    start = min(by_offset, default=end)
    if later := [doubt.version.millis for doubt in doubts if doubt.is_outdated_by_time()]:
        start = min(start, offsets_at(connection.metadata(), topic, min(later)).get(partition, end))
    sources: dict[bytes | None, int] = {}  # the offset of the last event that each key's version can be a copy of
    found: list[Doubt] = []
    with explained_errors(connection.settings, [topic]):
        configuration = client_config.reader(connection.settings)
        for event in chain.from_iterable(read_range(configuration, topic, partition, start, end)):
            offset, key = event.offset() or 0, event.key()
            if key in by_key and by_key[key].is_source(event):
                sources[key] = offset
            found += (doubt for doubt in by_offset.get(offset, ()) if is_original(event, doubt.letter))
    verdicts = {}
    for doubt in found:
        if doubt.key in sources:
            verdicts[id(doubt.letter)] = sources[doubt.key] > doubt.letter.offset
        else:  # the version is older, or from another partition or producer
            verdicts[id(doubt.letter)] = bool(doubt.is_outdated_by_time())
    return verdicts
