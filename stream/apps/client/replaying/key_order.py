"""Decides whether a dead letter is older than its key's latest record in a compacted topic.

The order in the events topic decides, because a key's timestamps can fall. It also shows the tombstones that a
destination has dropped by now. Timestamps count only where the events topic cannot tell.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from hashlib import blake2b
from itertools import chain, groupby
from operator import attrgetter
from typing import NamedTuple

from confluent_kafka import TIMESTAMP_CREATE_TIME, Message

from tocsin.schemas.errors import TocsinError
from tocsin.schemas.state_errors import RetriableError
from tocsin.stream.apps.client.connection import Connection
from tocsin.stream.apps.client.reading.reader import explained_errors
from tocsin.stream.apps.client.replaying.repetitions import first_position
from tocsin.stream.apps.client.replaying.truncated_letters import is_original
from tocsin.stream.apps.client.results import DeadLetter
from tocsin.stream.kafka import client_config
from tocsin.stream.kafka.ranges import read_range
from tocsin.stream.kafka.start_offsets import offsets_at
from tocsin.stream.records.messages import headers_of

type Source = tuple[str, int]
"""A topic and a partition."""


class Version(NamedTuple):
    """A key's record. ``digest`` is None for a tombstone, and ``position`` is its `first_position`.

    One without a position stands for a tombstone that the topic may have dropped.
    """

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
    def source(self) -> Source:
        """Where the letter's event was."""
        return self.letter.topic, self.letter.partition

    @property
    def millis(self) -> int:
        """The letter's time. A notification has no original, so that of its rejection counts."""
        return self.letter.event_timestamp or self.letter.timestamp

    def is_outdated_by_time(self) -> bool | None:
        """Compare the timestamps. Return None if they are equal, or the version's is that of its arrival."""
        letter, version = self.letter, self.version
        if version.has_event_time and (letter.event_timestamp or letter.offset < 0):
            return None if version.millis == self.millis else version.millis > self.millis
        return False if version.millis < earliest_millis(letter) else None

    def is_source(self, event: Message) -> bool:
        """Return whether the version can be a copy of an event with its key."""
        millis = event.timestamp()[1]
        has_its_time = not self.version.has_event_time or millis == self.version.millis or millis <= 0
        return has_its_time and digest(event.value()) == self.version.digest


def earliest_millis(letter: DeadLetter) -> int:
    """Return the time of a letter's event, or that of its rejection if the event's clock was ahead."""
    return min(letter.event_timestamp or letter.timestamp, letter.timestamp)


def digest(value: bytes | None) -> bytes | None:
    """Return a short stand-in for a record's value."""
    return None if value is None else blake2b(value, digest_size=16).digest()


def judge(connection: Connection, doubts: Sequence[Doubt]) -> list[bool | None]:
    """Return whether each letter is outdated, or None if nothing tells.

    Raises
    ------
    RetriableError
        The brokers do not respond.
    """
    is_open = (doubt for doubt in doubts if doubt.version.has_event_time or doubt.is_outdated_by_time() is None)
    found = _search_events(connection, is_open)
    verdicts = [found.get(id(doubt.letter), doubt.is_outdated_by_time()) for doubt in doubts]
    rivals = _compare_partitions([doubt for doubt, verdict in zip(doubts, verdicts, strict=True) if not verdict])
    return [rivals.get(id(doubt.letter), verdict) for doubt, verdict in zip(doubts, verdicts, strict=True)]


def _compare_partitions(doubts: Sequence[Doubt]) -> dict[int, bool | None]:
    """Return verdicts for the letters whose key has one in another partition that is later by its time, or as late."""
    newest: dict[bytes, dict[Source, int]] = defaultdict(dict)
    for doubt in doubts:
        newest[doubt.key][doubt.source] = doubt.millis
    verdicts: dict[int, bool | None] = {}
    for doubt in doubts:
        own = newest[doubt.key][doubt.source]
        others = [millis for source, millis in newest[doubt.key].items() if source != doubt.source]
        if others and max(others) >= own:
            verdicts[id(doubt.letter)] = True if max(others) > own else None
    return verdicts


def _search_events(connection: Connection, doubts: Iterable[Doubt]) -> dict[int, bool | None]:
    """Return the verdicts of the events topics, by the identity of the letter. Leave out those that time decides."""
    verdicts: dict[int, bool | None] = {}
    for (topic, partition), group in groupby(sorted(doubts, key=attrgetter("source")), attrgetter("source")):
        if topic in connection.settings.topics.event_topics and partition >= 0:
            try:
                verdicts |= _search_partition(connection, topic, partition, list(group))
            except RetriableError:
                raise
            except TocsinError:  # the topic is gone, or may not be read
                continue
    return verdicts


def _search_partition(
    connection: Connection, topic: str, partition: int, doubts: Sequence[Doubt]
) -> dict[int, bool | None]:
    by_key = {doubt.key: doubt for doubt in doubts}  # the letters of a key have the same version
    by_offset: dict[int, list[Doubt]] = defaultdict(list)
    for doubt in doubts:
        by_offset[doubt.letter.offset].append(doubt)
    sources: dict[bytes, int] = {}  # the offset of the last event that each key's version can be a copy of
    originals: set[int] = set()  # the letters whose events are there
    end = connection.stable_end(topic).get(partition, 0)
    start = _find_start(connection, topic, partition, doubts)
    with explained_errors(connection.settings, [topic]):
        configuration = client_config.reader(connection.settings)
        for event in chain.from_iterable(read_range(configuration, topic, partition, start, end)):
            offset, key = event.offset() or 0, event.key()
            if key is not None and key in by_key and by_key[key].is_source(event):
                sources[key] = offset
            for doubt in by_offset.get(offset, ()):
                if is_original(event, doubt.letter):
                    originals.add(id(doubt.letter))
    verdicts: dict[int, bool | None] = {}
    for doubt in doubts:
        letter, source = doubt.letter, sources.get(doubt.key)
        if source is not None and source > letter.offset:
            verdicts[id(letter)] = True
        elif id(letter) in originals:
            # Without a source, the version is from elsewhere, or from an earlier event that Kafka has removed.
            is_earlier = source is not None or not doubt.version.position or doubt.is_outdated_by_time() is False
            verdicts[id(letter)] = False if is_earlier else None
    return verdicts


def _find_start(connection: Connection, topic: str, partition: int, doubts: Sequence[Doubt]) -> int:
    """Return the offset from which a search finds the originals, and the sources of the versions that seem newer."""
    beginning = connection.metadata().beginnings(topic).get(partition, 0)
    start = min(doubt.letter.offset for doubt in doubts)
    versions = [one.version for one in doubts if one.version.position and one.is_outdated_by_time() is not False]
    if not all(version.has_event_time for version in versions):
        return beginning
    if versions:
        millis = min(version.millis for version in versions)
        start = min(start, offsets_at(connection.metadata(), topic, millis).get(partition, start))
    return max(start, beginning)
