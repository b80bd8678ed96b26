"""Keeps a replay from overwriting a key's newer record in a compacted topic, where the last record wins."""

import time
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import chain

from confluent_kafka import KafkaException, Message
from confluent_kafka.admin import ConfigResource, ResourceType

from tocsin.stream.apps.client.connection import Connection
from tocsin.stream.apps.client.reading.reader import read_topic
from tocsin.stream.apps.client.replaying.key_order import Doubt, Version, digest, earliest_millis, judge
from tocsin.stream.apps.client.replaying.repetitions import first_position
from tocsin.stream.apps.client.replaying.truncated_letters import Unrestorable, whole_letter
from tocsin.stream.apps.client.results import GONE, OVERWRITTEN, DeadLetter
from tocsin.stream.base.common.offsets import Offsets
from tocsin.stream.base.common.wording import format_count
from tocsin.stream.kafka import clients
from tocsin.stream.kafka.errors import unreachable_error
from tocsin.stream.kafka.topics import tombstone_seconds


def find_newer_records(connection: Connection, topic: str, letters: Sequence[DeadLetter]) -> NewerRecords | None:
    """Read the topic that letters go to, if it is compacted. Warn if the brokers refuse to tell.

    Raises
    ------
    TocsinError
        The topic cannot be read, or the brokers do not respond.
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
    dropped_before = round(1000 * max(0, time.time() - tombstone_seconds(values)))
    return NewerRecords(connection, topic, letters, dropped_before)


class NewerRecords:
    """Tells which letters a compacted topic has a newer record for.

    The topic may have dropped the tombstones from before ``dropped_before``, a time in milliseconds.
    """

    def __init__(self, connection: Connection, topic: str, letters: Sequence[DeadLetter], dropped_before: int) -> None:
        self._connection = connection
        self._topic = topic
        self._end: Offsets = {}
        self._keys: dict[int, bytes] = {}  # like the next two, by the identity of the letter
        self._originals: dict[int, tuple[bytes, bytes | None]] = {}  # the position and the digest
        self._outdated: dict[int, str] = {}  # the reason
        for letter in letters:
            with suppress(Unrestorable):  # the replay reports it
                if (whole := whole_letter(connection, letter)).key is not None:
                    position = first_position(whole.headers, whole.partition, whole.offset)
                    self._keys[id(letter)], self._originals[id(letter)] = whole.key, (position, digest(whole.value))
        self._wanted = set(self._keys.values())
        self._own: dict[bytes, deque[bytes | None]] = defaultdict(deque)  # sent, but not read yet
        self._written_since: set[bytes] = set()
        keyed, latest = [letter for letter in letters if id(letter) in self._keys], self._read_latest()
        compare = self._compare_events if letters[0].destination is None else self._compare_copies
        if unchecked := compare(keyed, latest, dropped_before):
            connection.warn(
                f"the topic {topic} gets {format_count(unchecked, 'record')} older than its delete.retention.ms, "
                f"so a key that was deleted since can return; check those keys"
            )

    def catch_up(self) -> None:
        """Note the keys that others have written since the replay began. The job writes only newer records."""
        for key, record in self._read():
            if (own := self._own.get(key)) and own[0] == digest(record.value()):
                own.popleft()
            else:
                self._written_since.add(key)

    def expect(self, sent: Iterable[DeadLetter]) -> None:
        """Note the whole letters that this replay has sent, in their order."""
        for letter in sent:
            self._own[letter.key or b""].append(digest(letter.value))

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

    def _read_latest(self) -> dict[bytes, Version]:
        # Added partitions move a key.
        last = {(key, record.partition()): Version.of(record) for key, record in self._read()}
        return {key: version for (key, _), version in sorted(last.items(), key=lambda item: item[1].millis)}

    def _compare_events(self, letters: Sequence[DeadLetter], latest: dict[bytes, Version], dropped_before: int) -> int:
        """Note the events that are not the latest of their keys. Return how many may follow a dropped tombstone."""
        beginnings, unchecked = self._connection.metadata().beginnings(self._topic), 0
        for letter in letters:
            if (version := latest.get(self._keys[id(letter)])) is not None:
                if (version.position, version.digest) != self._originals[id(letter)]:
                    self._outdated[id(letter)] = OVERWRITTEN
            elif earliest_millis(letter) <= dropped_before:
                if beginnings.get(letter.partition, 0) <= letter.offset < self._end.get(letter.partition, 0):
                    self._outdated[id(letter)] = GONE  # not by retention, so by a tombstone
                else:
                    unchecked += 1
        return unchecked

    def _compare_copies(self, letters: Sequence[DeadLetter], latest: dict[bytes, Version], dropped_before: int) -> int:
        """Like `_compare_events`, for the letters of a destination."""
        dropped, unchecked = Version(None, dropped_before), 0
        doubts = [Doubt(letter, key := self._keys[id(letter)], latest.get(key, dropped)) for letter in letters]
        for doubt, is_outdated in zip(doubts, judge(self._connection, doubts), strict=True):
            if is_outdated:
                self._outdated[id(doubt.letter)] = OVERWRITTEN
            elif is_outdated is None and doubt.version is dropped and doubt.is_outdated_by_time() is None:
                unchecked += 1
            elif is_outdated is None:
                self._outdated[id(doubt.letter)] = self._describe_doubt(doubt.letter)
        return unchecked

    def _describe_doubt(self, letter: DeadLetter) -> str:
        doubt = f"its key has another record for {self._topic} that may be newer"
        if letter.offset < 0:
            return f"{doubt}, and the timestamps cannot tell; if the notification is wanted, write it there yourself"
        return (
            f"{doubt}, and {letter.topic} does not tell; grant this client Read on that topic if it lacks it, or "
            f"publish the key's present value"
        )
