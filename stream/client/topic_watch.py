"""Finds out, without blocking a reader, whether its topics have changed and whether the brokers still answer."""

from __future__ import annotations

import time
from collections.abc import Sequence
from concurrent.futures import Future
from typing import Any

from confluent_kafka import KafkaError, KafkaException, TopicCollection

from tocsin.schemas.errors import TocsinError
from tocsin.stream.client.connection import Connection
from tocsin.stream.kafka.clients import PartitionKey
from tocsin.stream.kafka.errors import unreachable_error

INTERVAL_SECONDS = 1.0

OUTAGE_SECONDS = 5.0
"""How long requests must fail to count. A broker that has just restarted briefly knows no topics."""


class TopicWatch:
    """Describes topics at intervals. The first must exist, and the others may appear later.

    Attributes
    ----------
    outage
        Says so while the brokers do not answer, and is otherwise None.
    """

    def __init__(self, connection: Connection, topics: Sequence[str]) -> None:
        self.outage: TocsinError | None = None
        self._connection = connection
        self._topics = list(topics)
        self._answers: dict[str, Future[Any]] = {}
        self._asked_at = time.monotonic()
        self._failing_since: dict[bool, float] = {}  # by whether the failure is a missing topic

    def poll(self) -> list[PartitionKey]:
        """Return all partitions if a new answer has arrived, and otherwise none.

        Raises
        ------
        TocsinError
            The first topic was deleted.
        """
        if not self._answers:
            if time.monotonic() >= self._asked_at + INTERVAL_SECONDS:
                self._ask()
            return []
        if not all(answer.done() for answer in self._answers.values()):
            return []
        answers, self._answers = self._answers, {}
        self._check(answers[self._topics[0]].exception())
        found = {topic: answer.result() for topic, answer in answers.items() if answer.exception() is None}
        return [(topic, partition.id) for topic in found for partition in found[topic].partitions]

    def _ask(self) -> None:
        topics, self._asked_at = TopicCollection(self._topics), time.monotonic()
        self._answers = self._connection.metadata().ask(
            lambda admin: admin.describe_topics(topics, request_timeout=OUTAGE_SECONDS), self._topics[0]
        )

    def _check(self, error: BaseException | None) -> None:
        if not isinstance(error, KafkaException):
            self.outage, self._failing_since = None, {}
            return
        is_missing = error.args[0].code() == KafkaError.UNKNOWN_TOPIC_OR_PART
        since = self._failing_since.get(is_missing, self._asked_at)
        self._failing_since = {is_missing: since}
        if is_missing and self._asked_at >= since + OUTAGE_SECONDS:
            raise TocsinError(f"cannot read {self._topics[0]}: the topic was deleted; start reading again")
        if not is_missing and time.monotonic() >= since + OUTAGE_SECONDS:
            self.outage = self.outage or unreachable_error(self._connection.settings, error)
