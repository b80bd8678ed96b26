"""Waits for the end of all transactions that have written to some topics and offsets, whoever their producers are."""

from collections import defaultdict
from collections.abc import Collection
from contextlib import suppress
from typing import Any, NamedTuple

from confluent_kafka import (
    IsolationLevel,
    KafkaError,
    KafkaException,
    TopicCollection,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, OffsetSpec

from tocsin.stream.base.config.permitted_topics import PermittedTopics
from tocsin.stream.kafka.clients import PartitionKey
from tocsin.stream.kafka.destinations import name_topics
from tocsin.stream.kafka.markers.probe import Probe

ANSWER_SECONDS = 5.0

_CLOSED = (KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError.TOPIC_AUTHORIZATION_FAILED, KafkaError.TOPIC_EXCEPTION)
"""The errors of a topic that is gone, or that this client cannot have written to."""


class Scope(NamedTuple):
    """What a transaction may have written.

    Attributes
    ----------
    topics
        The topics of its records.
    group, offsets
        The consumer group of its offsets, and their partitions.
    sources
        Topics whose partitions may all have such offsets.
    prefixed
        Admits further topics, which only the brokers can list.
    """

    topics: frozenset[str]
    group: str = ""
    offsets: frozenset[PartitionKey] = frozenset()
    sources: frozenset[str] = frozenset()
    prefixed: PermittedTopics | None = None


class Stability:
    """Compares each partition's last stable offset with the end that the partition had at the first `look`.

    Attributes
    ----------
    pending
        The partitions in which a transaction may still be open.
    silent
        Those of them whose leader was missing, or did not answer, at the last look.
    is_withheld
        Whether a transaction may still be open on the offsets.
    epochs
        The leader epoch with which each partition has told that end.
    """

    def __init__(self, probe: Probe, scope: Scope) -> None:
        self.scope = scope
        self.pending: set[PartitionKey] = set()
        self.silent: set[PartitionKey] = set()
        self.is_withheld = bool(scope.offsets or scope.sources)
        self.epochs: dict[PartitionKey, int] = {}
        self._probe = probe
        self._offsets = set(scope.offsets)
        self._ends: dict[PartitionKey, int] = {}
        self._leaders: dict[PartitionKey, int | None] = {}
        self._is_listed = False

    @property
    def is_stable(self) -> bool:
        """Whether nothing is left to wait for."""
        return self._is_listed and not self.pending and not self.is_withheld

    def note_ends(self) -> None:
        """Note the ends that are not known yet; raises like `look`, which calls it."""
        if not self._is_listed:
            self._list_partitions()
        elif self.silent:
            self._leaders = self._describe({topic for topic, _ in self.pending})
            self.pending &= self._leaders.keys()
        unknown = {place for place in self.pending - self._ends.keys() if self._leaders[place] is not None}
        self._ends |= self._list(unknown, IsolationLevel.READ_UNCOMMITTED)

    def look(self) -> bool:
        """Ask the brokers once, and return `is_stable`.

        Raises
        ------
        KafkaException
            The brokers do not describe the topics.
        """
        self.note_ends()
        if self.is_withheld:
            self.is_withheld = self._probe.stable_offsets(self.scope.group, self._offsets) is None
        led = {place for place in self.pending & self._ends.keys() if self._leaders[place] is not None}
        stable = self._list(led, IsolationLevel.READ_COMMITTED)
        self.pending -= {place for place, offset in stable.items() if offset >= self._ends[place]}
        self.silent = self.pending - stable.keys()
        return self.is_stable

    def excuse(self, places: Collection[PartitionKey]) -> None:
        """Stop waiting for these partitions."""
        self.pending.difference_update(places)
        self.silent &= self.pending

    def describe(self) -> str:
        """Name what is waited for."""
        parts = []
        if self.silent:
            parts.append(f"a leader is missing in {name_topics({topic for topic, _ in self.silent})}")
        if answering := self.pending - self.silent:
            parts.append(f"a transaction is open in {name_topics({topic for topic, _ in answering})}")
        if self.is_withheld:
            parts.append(f"the offsets of the group {self.scope.group} are withheld")
        return ", and ".join(parts) or "the brokers do not describe the topics"

    def _list_partitions(self) -> None:
        topics, prefixed = set(self.scope.topics), self.scope.prefixed
        if prefixed is not None and prefixed.prefixes:
            existing = self._probe.ask(lambda admin: admin.list_topics(timeout=ANSWER_SECONDS).topics)
            topics.update(filter(prefixed.has_by_prefix, existing))
        self._leaders = self._describe(topics | self.scope.sources)
        self.pending = {place for place in self._leaders if place[0] in topics}
        self._offsets.update(place for place in self._leaders if place[0] in self.scope.sources)
        self.is_withheld, self._is_listed = bool(self._offsets), True

    def _describe(self, topics: Collection[str]) -> dict[PartitionKey, int | None]:
        return self._probe.ask(lambda admin: _find_leaders(admin, topics)) if topics else {}

    def _list(self, places: set[PartitionKey], isolation: IsolationLevel) -> dict[PartitionKey, int]:
        """Return the ends that the leaders tell. Each gets a request of its own, because a timeout fails all of one."""
        requests: dict[int | None, dict[TopicPartition, OffsetSpec]] = defaultdict(dict)
        for place in places:
            requests[self._leaders[place]][TopicPartition(*place)] = OffsetSpec.latest()
        admin = self._probe.admin
        answers: dict[TopicPartition, Any] = {}
        for request in requests.values():
            answers |= admin.list_offsets(request, isolation_level=isolation, request_timeout=ANSWER_SECONDS)
        ends = {}
        for partition, answer in answers.items():
            place = partition.topic, partition.partition
            with suppress(KafkaException):
                if (result := answer.result()).offset >= 0:  # librdkafka reports a lost response as an invalid offset
                    ends[place] = result.offset
                    self.epochs.setdefault(place, result.leader_epoch)
        if len(ends) < len(places):
            self._probe.renew()  # or the next look would use the cached leaders
        return ends


def _find_leaders(admin: AdminClient, topics: Collection[str]) -> dict[PartitionKey, int | None]:
    leaders: dict[PartitionKey, int | None] = {}
    for topic, answer in admin.describe_topics(TopicCollection(list(topics)), request_timeout=ANSWER_SECONDS).items():
        try:
            leaders |= {(topic, one.id): one.leader and one.leader.id for one in answer.result().partitions}
        except KafkaException as error:
            if error.args[0].code() not in _CLOSED:
                raise
    return leaders
