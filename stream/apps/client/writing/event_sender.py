"""Produces events so that those without a key reach the alert policies in the order in which they were sent."""

from __future__ import annotations

import math
import random
import time
from contextlib import suppress
from typing import Any

from confluent_kafka import KafkaException

from tocsin.stream.apps.client.connection import Connection
from tocsin.stream.apps.client.writing.sender import Sender
from tocsin.stream.base.common import deadline
from tocsin.stream.base.config.settings import Settings

PAUSE_SECONDS = 0.005
"""The least gap between the events of two partitions. It exceeds a timestamp's unit, so the merge sees no tie."""

STAY_SECONDS = 0.1
STAY_ROUND_TRIPS = 40
"""A partition is kept for `STAY_SECONDS` and this many round trips, so that moving costs little throughput."""

METADATA_SECONDS = 1.0


class EventSender(Sender):
    """A sender for the first of ``topics.events``, which gives events without a key to one partition at a time.

    The job merges partitions by timestamp, but holds no event back for one that it has not seen. So the sender moves
    to the next partition only when the earlier events are acknowledged, and the clock has advanced. It stops moving at
    the first such event with a stated time, because stated times can be equal or old.
    """

    def __init__(self, settings: Settings, connection: Connection) -> None:
        super().__init__(settings, settings.topics.event_topics[0], connection)
        partitioner = settings.kafka.client.get("partitioner", settings.subscriptions.partitioner)
        self._hashes_empty_key = "murmur2" in str(partitioner)
        self._partition: int | None = None
        self._move_at = -math.inf  # by the clock of the timestamps, so that setting it back delays the move

    def send(self, key: bytes | None, value: bytes | None, **options: Any) -> None:
        """Like `Sender.send`. An empty key counts as none with librdkafka's default partitioner, which scatters it."""
        if key is None or not (key or self._hashes_empty_key):
            has_time = "timestamp" in options
            if self._partition is None or (not has_time and time.time() >= self._move_at):
                self._move()
            if has_time:
                self._move_at = math.inf
            options["partition"] = self._partition
        super().send(key, value, **options)

    def _move(self) -> None:
        if self._partition is not None:
            self.flush()
            time.sleep(PAUSE_SECONDS)
        began = time.monotonic()
        partitions = self._available_partitions() or [self._partition or 0]
        self._move_at = time.time() + STAY_SECONDS + STAY_ROUND_TRIPS * (time.monotonic() - began)
        if self._partition is None:
            self._partition = random.choice(partitions)
        else:
            self._partition = next((one for one in partitions if one > self._partition), partitions[0])

    def _available_partitions(self) -> list[int]:
        """Return the partitions that have a leader. If the request fails, the delivery will report the cause."""
        with suppress(KafkaException):
            topic = self._producer.list_topics(self.topic, deadline.left(METADATA_SECONDS)).topics[self.topic]
            return sorted(number for number, partition in topic.partitions.items() if partition.leader >= 0)
        return []
