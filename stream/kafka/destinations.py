"""Describes the topics that a job routes to, so that a record which one would reject can become a dead letter.

A single rejected record fails its whole transaction, and with it the records of every other topic.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping
from typing import Any, NamedTuple

from confluent_kafka import KafkaError, KafkaException, TopicCollection
from confluent_kafka.admin import AclOperation, AdminClient, ConfigResource, ResourceType

from tocsin.stream.kafka import clients

UNLIMITED = 2**63 - 1

CLOCK_MARGIN_MS = 5_000
"""A timestamp this close to a topic's limit, or within a tenth of the limit if that is less, counts as beyond it. The
broker checks it later, and by its own clock."""

_MISSING = (KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError.TOPIC_EXCEPTION)


class Rejection(NamedTuple):
    """The reason code and the message of a dead letter."""

    reason: str
    message: str


class Destination(NamedTuple):
    """What a topic accepts. The defaults stand for a configuration that the job may not read.

    Attributes
    ----------
    problem
        Why it accepts nothing.
    max_bytes
        Its ``max.message.bytes``, which limits a batch of records.
    before_ms, after_ms
        How far a timestamp may be in the past and in the future.
    """

    problem: Rejection | None = None
    partitions: int = 0
    max_bytes: int = UNLIMITED
    before_ms: int = UNLIMITED
    after_ms: int = UNLIMITED
    is_compacted: bool = False

    def timestamps(self) -> tuple[int, int]:
        """Return the earliest and the latest timestamp that it accepts now."""
        now = time.time_ns() // 1_000_000
        before, after = (limit - min(limit // 10, CLOCK_MARGIN_MS) for limit in (self.before_ms, self.after_ms))
        return now - before, now + after


class Destinations:
    """The descriptions of topics, which are fetched at their first use and then only on request.

    Attributes
    ----------
    known, fetched_at
        The descriptions, and the monotonic time of each.
    generation
        For the caller to tell whether all of them are outdated.
    """

    def __init__(self, configuration: clients.Configuration) -> None:
        self.known: dict[str, Destination] = {}
        self.fetched_at: dict[str, float] = {}
        self.generation = 0
        self._admin = AdminClient(configuration)

    def refresh(self, topics: Collection[str], seconds: float | None = None) -> None:
        """Fetch descriptions, retrying transient errors for ``seconds``. Raise ``KafkaException`` after that."""
        if topics:
            self.known |= clients.retry_transient(lambda: self._describe(list(topics)), seconds)
            self.fetched_at |= dict.fromkeys(topics, time.monotonic())

    def _describe(self, topics: list[str]) -> dict[str, Destination]:
        admin, timeout = self._admin, clients.REQUEST_SECONDS
        admin.poll(0)  # or its log lines would pile up
        answers = admin.describe_topics(
            TopicCollection(topics), include_authorized_operations=True, request_timeout=timeout
        )
        resources = [ConfigResource(ResourceType.TOPIC, topic) for topic in topics]
        configs = admin.describe_configs(resources, request_timeout=timeout)
        return {one.name: _read_answers(one.name, answers[one.name], configs[one]) for one in resources}


def _read_answers(topic: str, description: Any, config: Any) -> Destination:
    """Wait for the two futures of a topic."""
    try:
        found = description.result()
    except KafkaException as error:
        if error.args[0].code() in _MISSING:
            message = f"the topic {topic} does not exist; create it, and replay this dead letter"
            return Destination(Rejection("destination.missing", message))
        if error.args[0].code() == KafkaError.TOPIC_AUTHORIZATION_FAILED:
            return _denied(topic)
        raise
    if found.authorized_operations is not None and AclOperation.WRITE not in found.authorized_operations:
        return _denied(topic)
    try:
        entries = {name: entry.value for name, entry in config.result().items()}
    except KafkaException as error:
        if error.args[0].code() in clients.TRANSIENT_ERRORS:
            raise
        entries = {}  # the job does not require the permission DescribeConfigs
    return _with_config(len(found.partitions), entries)


def _denied(topic: str) -> Destination:
    message = f"the job may not write to the topic {topic}; grant it Write on the topic, and replay this dead letter"
    return Destination(Rejection("destination.denied", message))


def _with_config(partitions: int, entries: Mapping[str, str | None]) -> Destination:
    def limit(*names: str) -> int:
        return min(int(entries.get(name) or UNLIMITED) for name in names)

    before = after = UNLIMITED
    if entries.get("message.timestamp.type") != "LogAppendTime":
        either = "message.timestamp.difference.max.ms"  # until Kafka 4.0
        before, after = (limit(f"message.timestamp.{side}.max.ms", either) for side in ("before", "after"))
    is_compacted = "compact" in (entries.get("cleanup.policy") or "")
    return Destination(None, partitions, limit("max.message.bytes"), before, after, is_compacted)
