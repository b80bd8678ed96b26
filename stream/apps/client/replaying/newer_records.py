"""Keeps a replay from overwriting a key's newer record in a compacted destination.

A copy keeps its event's timestamp, so that tells whether a key's latest record is newer than a dead letter. Where the
timestamps are equal, or the brokers have set them, the order in the events topic decides. That topic also shows the
tombstones that the destination has dropped by now. A notification has no original, so its rejection's time counts.
"""

import time
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from hashlib import blake2b
from itertools import chain, groupby
from typing import NamedTuple

from confluent_kafka import TIMESTAMP_CREATE_TIME, KafkaException, Message
from confluent_kafka.admin import ConfigResource, ResourceType

from tocsin.schemas.errors import TocsinError
from tocsin.stream.apps.client.connection import Connection
from tocsin.stream.apps.client.reading.reader import explained_errors, read_topic
from tocsin.stream.apps.client.replaying.truncated_letters import Unrestorable, is_original, whole_letter
from tocsin.stream.apps.client.results import OVERWRITTEN, DeadLetter
from tocsin.stream.base.common.offsets import Offsets
from tocsin.stream.base.common.wording import format_count
from tocsin.stream.kafka import client_config, clients
from tocsin.stream.kafka.errors import unreachable_error
from tocsin.stream.kafka.ranges import read_range


class _Version(NamedTuple):
    """A key's record in the destination. ``digest`` is None for a tombstone."""

    digest: bytes | None
    millis: int
    has_event_time: bool = False


class _Doubt(NamedTuple):
    """A letter is outdated if a later event of its key has this version's value."""

    letter: DeadLetter
    key: bytes
    version: _Version


def find_newer_records(connection: Connection, topic: str, letters: Sequence[DeadLetter]) -> NewerRecords | None:
    """Read a destination if it is compacted. Warn if the brokers refuse to tell.

    Raises
    ------
    TocsinError
        The destination cannot be read, or the brokers do not respond.
    """
    if all(letter.key is None for letter in letters):
        return None
    resource = ConfigResource(ResourceType.TOPIC, topic)
    admin = clients.admin(connection.settings)
    try:
        config = clients.retry_transient(
            lambda: admin.describe_configs([resource], request_timeout=clients.request_seconds())[resource].result()
        )
    except KafkaException as error:
        if error.args[0].code() in clients.TRANSIENT_ERRORS:
            raise unreachable_error(connection.settings, error) from error
        connection.warn(
            f"cannot tell whether {topic} is compacted ({error.args[0].str()}), so the replay can overwrite newer "
            f"records there; grant this client DescribeConfigs on the topic"
        )
        return None
    values = {name: entry.value for name, entry in config.items()}
    if "compact" not in (values.get("cleanup.policy") or ""):
        return None
    return NewerRecords(connection, topic, letters, int(values.get("delete.retention.ms") or 86_400_000))


class NewerRecords:
    """Tells which letters a compacted destination has a newer record for. It keeps tombstones for ``tombstone_ms``."""

    def __init__(self, connection: Connection, topic: str, letters: Sequence[DeadLetter], tombstone_ms: int) -> None:
        self._connection = connection
        self._topic = topic
        self._end: Offsets = {}
        self._keys = {id(letter): key for letter in letters if (key := _whole_key(connection, letter)) is not None}
        self._wanted = set(self._keys.values())
        self._own: dict[bytes, deque[bytes | None]] = defaultdict(deque)  # sent, but not read yet
        self._written_since: set[bytes] = set()
        self._outdated: dict[int, str] = {}  # the reason, by the identity of the letter
        self._compare(letters, self._read_latest(), time.time_ns() // 1_000_000 - tombstone_ms)

    def catch_up(self) -> None:
        """Note the keys that others have written since the replay began. The job writes only newer records."""
        for key, record in self._read():
            if (own := self._own.get(key)) and own[0] == _digest(record.value()):
                own.popleft()
            else:
                self._written_since.add(key)

    def expect(self, sent: Iterable[DeadLetter]) -> None:
        """Note the whole letters that this replay has sent, in their order."""
        for letter in sent:
            self._own[letter.key or b""].append(_digest(letter.value))

    def reason_to_skip(self, letter: DeadLetter) -> str | None:
        """Return why one of the letters must not be sent, as of the last `catch_up`."""
        return OVERWRITTEN if self._keys.get(id(letter)) in self._written_since else self._outdated.get(id(letter))

    def _read(self) -> Iterator[tuple[bytes, Message]]:
        """Yield the records of the keys since the last call, after the job's open transaction has ended."""
        start, end = self._end, self._connection.end(self._topic)
        for record in chain.from_iterable(read_topic(self._connection, self._topic, end, start)):
            is_below_end = (record.offset() or 0) < end.get(record.partition() or 0, 0)
            if is_below_end and (key := record.key()) is not None and key in self._wanted:
                yield key, record
        self._end = end

    def _read_latest(self) -> dict[bytes, _Version]:
        last: dict[tuple[bytes, int | None], _Version] = {}  # added partitions move a key
        for key, record in self._read():
            kind, millis = record.timestamp()
            last[key, record.partition()] = _Version(_digest(record.value()), millis, kind == TIMESTAMP_CREATE_TIME)
        return {key: version for (key, _), version in sorted(last.items(), key=lambda item: item[1].millis)}

    def _compare(self, letters: Sequence[DeadLetter], latest: dict[bytes, _Version], dropped_before: int) -> None:
        dropped = _Version(None, dropped_before)
        doubts = []
        for letter in letters:
            if (key := self._keys.get(id(letter))) is None:
                continue
            version, millis = latest.get(key, dropped), letter.event_timestamp or letter.timestamp
            if version.has_event_time and (letter.event_timestamp or letter.offset < 0) and version.millis > millis:
                self._outdated[id(letter)] = OVERWRITTEN
            elif version.millis >= millis:
                doubts.append(_Doubt(letter, key, version))
        verdicts, unchecked = _resolve(self._connection, doubts), 0
        for letter, _, version in doubts:
            if (is_outdated := verdicts.get(id(letter))) is None and version is dropped:
                unchecked += 1
            elif letter.offset < 0:
                self._outdated[id(letter)] = (
                    f"its key has a record in {self._topic} that may be newer, and the timestamps cannot tell; if the "
                    f"notification is still wanted, write it there yourself"
                )
            elif is_outdated is None:
                self._outdated[id(letter)] = (
                    f"its key has a record in {self._topic} that may be newer, and its original cannot be read to "
                    f"tell; grant this client Read on {letter.topic}, or publish the key's present value"
                )
            elif is_outdated:
                self._outdated[id(letter)] = OVERWRITTEN
        if unchecked:
            self._connection.warn(
                f"the topic {self._topic} gets {format_count(unchecked, 'record')} older than its delete.retention.ms, "
                f"so a key that was deleted since can return; check those keys"
            )


def _resolve(connection: Connection, doubts: Iterable[_Doubt]) -> dict[int, bool]:
    """Return whether each letter is outdated, by its identity. Leave out those whose originals cannot be read."""

    def source(doubt: _Doubt) -> tuple[str, int]:
        return doubt.letter.topic, doubt.letter.partition

    verdicts: dict[int, bool] = {}
    for (topic, partition), group in groupby(sorted(doubts, key=source), source):
        if topic in connection.settings.topics.event_topics:
            with suppress(TocsinError):
                verdicts |= _search_partition(connection, topic, partition, list(group))
    return verdicts


def _search_partition(connection: Connection, topic: str, partition: int, doubts: Sequence[_Doubt]) -> dict[int, bool]:
    beginning = connection.metadata().beginnings(topic).get(partition, 0)
    end = connection.stable_end(topic).get(partition, 0)
    ahead: dict[int, list[_Doubt]] = defaultdict(list)  # by offset
    for doubt in doubts:
        if beginning <= doubt.letter.offset < end:
            ahead[doubt.letter.offset].append(doubt)
    start, last_offset = min(ahead, default=end), max(ahead, default=end)
    last_millis = max(doubt.version.millis for doubt in doubts)
    passed: dict[tuple[bytes | None, bytes | None], list[_Doubt]] = defaultdict(list)  # by key and digest
    verdicts: dict[int, bool] = {}
    with explained_errors(connection.settings, [topic]):
        configuration = client_config.reader(connection.settings)
        for record in chain.from_iterable(read_range(configuration, topic, partition, start, end)):
            if (offset := record.offset() or 0) > last_offset and record.timestamp()[1] > last_millis:
                break
            for doubt in passed.pop((record.key(), _digest(record.value())), ()):
                verdicts[id(doubt.letter)] = True
            for doubt in ahead.get(offset, ()):
                if is_original(record, doubt.letter):
                    verdicts[id(doubt.letter)] = False
                    passed[doubt.key, doubt.version.digest].append(doubt)
    return verdicts


def _whole_key(connection: Connection, letter: DeadLetter) -> bytes | None:
    with suppress(Unrestorable):  # the replay reports it
        return whole_letter(connection, letter).key
    return None


def _digest(value: bytes | None) -> bytes | None:
    return None if value is None else blake2b(value, digest_size=16).digest()
