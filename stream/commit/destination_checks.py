"""Decides, within one transaction, which records their destination would reject.

1. A record is checked against its topic's description. A rejection rests on one that this transaction has fetched.
2. An older description can be wrong, and the transaction then fails or hangs. `DestinationChecks.blame` finds the
   topics that are at fault, and the caller repeats the transaction.
3. A topic that is blamed twice rejects records for a cause that its description does not show. The next attempt turns
   all of its records into dead letters, so every attempt either commits or brings that nearer.
"""

from __future__ import annotations

import time
from collections import Counter
from contextlib import suppress
from typing import NamedTuple

from confluent_kafka import KafkaError, KafkaException, Message

from tocsin.schemas.codecs.notification_codec import NO_TIMESTAMP
from tocsin.stream.kafka.client_config import Configuration
from tocsin.stream.kafka.destinations import Destination, Rejection
from tocsin.stream.kafka.output_topics import OutputTopics

BATCH_BYTES, RECORD_BYTES = 61, 36
"""The framing of a record batch, and the most that a record needs besides its headers."""

SPARE_BYTES = 300
"""What the name of the header with the ids can add to the size of a row."""

SETTLE_SECONDS, MAX_SETTLES = 0.25, 4
"""A broker learns of a new topic a moment after its creation. So a topic that is missing for the first time is looked
up again after a pause, for a limited number of topics in a transaction."""

PARTITIONS_SECONDS = 5.0
"""How long a number of partitions is used to place records."""

_TOPIC_ERRORS = (
    KafkaError.MSG_SIZE_TOO_LARGE,
    KafkaError.RECORD_LIST_TOO_LARGE,
    KafkaError.INVALID_TIMESTAMP,
    KafkaError.INVALID_RECORD,
    KafkaError.POLICY_VIOLATION,
    KafkaError.TOPIC_AUTHORIZATION_FAILED,
    KafkaError.TOPIC_EXCEPTION,
    KafkaError.UNKNOWN_TOPIC_OR_PART,
    KafkaError._UNKNOWN_TOPIC,
    KafkaError._UNKNOWN_PARTITION,
)
"""The errors of a record that concern its topic, and not the producer or the cluster."""


class FailedRecords(dict[str, str]):
    """The first error of each topic that did not take a record."""

    def add(self, topic: str, error: KafkaError) -> None:
        """Record an error if it concerns the topic."""
        if error.code() in _TOPIC_ERRORS:
            self.setdefault(topic, f"{error.str()} ({error.name()})")

    def configuration(self, topics: OutputTopics) -> Configuration:
        """Return the properties that make a producer report here. A job that routes nothing needs no reports."""
        return {"on_delivery": self._on_delivery} if topics.routes else {}

    def _on_delivery(self, error: KafkaError | None, record: Message) -> None:
        if error is not None:
            self.add(record.topic() or "", error)


class Gate(NamedTuple):
    """A quick test for a topic's records. One that passes needs no further check; see `DestinationChecks.check`."""

    topic: str
    max_bytes: int = -1
    earliest: int = 0
    latest: int = 0
    needs_key: bool = False


class DestinationChecks:
    """The checks of one transaction."""

    def __init__(self, topics: OutputTopics) -> None:
        self._topics = topics
        self._own_bytes, self._batch_bytes = (
            int(topics.producer[name]) for name in ("message.max.bytes", "batch.size")
        )
        self._used: set[str] = set()
        self._fresh: set[str] = set()
        self._unflushed = Counter[str]()
        self._settles = 0

    @property
    def is_in_use(self) -> bool:
        """Whether a record may have been produced after a check."""
        return bool(self._used)

    def gate(self, topic: str) -> Gate:
        """Return the quick test for a topic. It is valid for a moment, because the range of timestamps moves."""
        found = self._describe(topic)
        if found.problem or self._topics.refusal(topic) or found.max_bytes < self._batch_bytes:
            return Gate(topic)
        self._used.add(topic)
        return Gate(topic, self._room(found) - SPARE_BYTES, *found.timestamps(), found.is_compacted)

    def check(self, topic: str, size: int, millis: int, has_key: bool) -> Rejection | None:
        """Return why a topic would reject a record whose key, value and headers have ``size`` bytes, or None."""
        rejection = self._find_rejection(topic, self._describe(topic), size, millis, has_key)
        if rejection is not None and topic not in self._fresh:
            rejection = self._find_rejection(topic, self._describe(topic, 0.0), size, millis, has_key)
        if rejection is None:
            self._used.add(topic)
        return rejection

    def is_compacted(self, topic: str) -> bool:
        """Return whether a topic rejects records without a key."""
        return self._describe(topic).is_compacted

    def partitions(self, topic: str) -> int:
        """Return a topic's number of partitions, or 0 if it accepts nothing."""
        found = self._describe(topic, PARTITIONS_SECONDS)
        if found.problem and topic not in self._fresh:  # or `check` would admit a record that has no partition
            found = self._describe(topic, 0.0)
        return found.partitions

    def needs_flush(self, topic: str, size: int) -> bool:
        """Count a record, and return whether the producer must be flushed before it.

        A producer has one ``batch.size`` for all topics. Only a flush keeps a batch within a topic's lower limit.
        """
        limit = self._describe(topic).max_bytes
        if limit >= self._batch_bytes:
            return False
        is_full = BATCH_BYTES + self._unflushed[topic] + size + RECORD_BYTES > limit
        if is_full:
            self._unflushed.clear()
        self._unflushed[topic] += size + RECORD_BYTES
        return is_full

    def blame(self, failed: FailedRecords) -> dict[str, str]:
        """Return the topics of this transaction that have rejected a record or have closed since, with the cause."""
        closed = {}
        with suppress(KafkaException):  # then the brokers are at fault, and not a topic
            destinations = self._topics.destinations()
            destinations.refresh(self._used, seconds=0)
            closed = {topic: problem.message for topic in self._used if (problem := destinations.known[topic].problem)}
        return closed | {topic: cause for topic, cause in failed.items() if topic in self._used}

    def _describe(self, topic: str, max_age: float | None = None) -> Destination:
        destinations = self._topics.destinations()
        before = destinations.known.get(topic)
        if before is None or (max_age is not None and time.monotonic() - destinations.fetched_at[topic] >= max_age):
            destinations.refresh([topic])
            is_news = destinations.known[topic].problem and not (before and before.problem)
            if is_news and self._settles < MAX_SETTLES:
                self._settles += 1
                time.sleep(SETTLE_SECONDS)
                destinations.refresh([topic])
            self._fresh.add(topic)
        return destinations.known[topic]

    def _room(self, found: Destination) -> int:
        return min(found.max_bytes, self._own_bytes) - BATCH_BYTES - RECORD_BYTES

    def _find_rejection(
        self, topic: str, found: Destination, size: int, millis: int, has_key: bool
    ) -> Rejection | None:
        if found.problem is not None:
            return found.problem
        if size > self._room(found):
            return Rejection(
                "destination.too_large",
                f"the record has {size:,} bytes, but at most {self._room(found):,} fit into the topic {topic}; "
                f"raise its max.message.bytes, and if necessary message.max.bytes in kafka.client",
            )
        earliest, latest = found.timestamps()
        if millis not in (0, NO_TIMESTAMP) and not earliest <= millis <= latest:
            return Rejection(
                "destination.timestamp",
                f"the topic {topic} does not accept the record's timestamp, {millis}; raise its message.timestamp."
                f"{'before' if millis < earliest else 'after'}.max.ms, and replay this dead letter",
            )
        if found.is_compacted and not has_key:
            message = f"the record has no key, which the compacted topic {topic} requires; give the events keys"
            return Rejection("destination.no_key", message)
        if cause := self._topics.refusal(topic):
            return Rejection(
                "destination.rejected",
                f"the topic {topic} rejected this record or another of the same transaction: {cause}; grant the job "
                f"DescribeConfigs on it so that it can tell which, and replay this dead letter",
            )
        return None
