"""Remembers outcomes for the destinations that have no leader, so that the ids can go on without them.

The coordinator knows only an id's last outcome. So these are stored as the metadata of an offset, in a consumer group
that has no other use.
"""

import base64
import time
import zlib
from collections.abc import Collection, Mapping
from contextlib import closing

import msgspec
from confluent_kafka import KafkaException, TopicPartition

from tocsin.stream.kafka import clients
from tocsin.stream.kafka.markers.probe import Probe

Outcomes = dict[str, dict[str, bool]]
"""For each topic and transactional id, whether open records are committed."""

RENEWAL_SECONDS = 3600.0
"""Kafka expires the offsets of a group without members."""


class Deferrals:
    """The deferred topics of some ids. The methods raise KafkaException, and then change nothing.

    Attributes
    ----------
    outcomes
        What is stored, as of the last `load`. No id may write to these topics.
    """

    def __init__(self, probe: Probe, group: str, topic: str) -> None:
        self.outcomes: Outcomes = {}
        self._probe = probe
        self._group = group
        self._topic = topic
        self._saved_at = -RENEWAL_SECONDS

    def load(self) -> None:
        """Read what this run or an earlier one has stored."""
        with closing(self._probe.new_consumer(self._group)) as group:
            text = clients.committed_metadata(group, self._topic)
        if text:
            self.outcomes |= msgspec.json.decode(zlib.decompress(base64.b85decode(text)), type=Outcomes)

    def add(self, topics: Collection[str], outcomes: Mapping[str, bool]) -> None:
        """Defer topics. An id that is deferred already has written nothing there since, so it keeps its outcome."""
        self._save(self.outcomes | {topic: {**outcomes, **self.outcomes.get(topic, {})} for topic in topics})

    def remove(self, topic: str) -> None:
        """Forget a topic whose markers are written."""
        self._save({name: outcomes for name, outcomes in self.outcomes.items() if name != topic})
        del self.outcomes[topic]

    def renew(self) -> None:
        """Store the outcomes again if that is due."""
        if self.outcomes and time.monotonic() - self._saved_at > RENEWAL_SECONDS:
            self._save(self.outcomes)

    def _save(self, outcomes: Outcomes) -> None:
        # By default, Kafka takes 4,096 bytes of metadata.
        text = base64.b85encode(zlib.compress(msgspec.json.encode(outcomes))).decode()
        with closing(self._probe.new_consumer(self._group)) as group:
            [place] = group.commit(offsets=[TopicPartition(self._topic, 0, 0, text)], asynchronous=False)
        if place.error is not None:
            raise KafkaException(place.error)
        self.outcomes |= outcomes
        self._saved_at = time.monotonic()
