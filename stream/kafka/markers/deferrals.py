"""Remembers outcomes for the destinations that have no leader, so that the ids can go on without them.

The coordinator knows only an id's last outcome. So these are stored in *pages*: each is the metadata of an offset, in a
numbered consumer group that has no other use. A page is valid on its own, so no change needs a transaction.
"""

import base64
import time
import zlib
from collections.abc import Collection, Iterator, Mapping
from contextlib import closing

import msgspec
from confluent_kafka import KafkaException, TopicPartition

from tocsin.stream.kafka import clients
from tocsin.stream.kafka.markers.probe import Probe

PAGE_BYTES = 4_096
"""Kafka's default ``offset.metadata.max.bytes``."""

RENEWAL_SECONDS = 3600.0
"""Kafka expires the offsets of a group without members."""


class Page(msgspec.Struct, frozen=True):
    """Some topics, and for each id whether its open records in them are committed. Without topics, it is free."""

    topics: list[str]
    outcomes: dict[str, bool]

    def encode(self) -> str:
        """Return the page as metadata."""
        return base64.b85encode(zlib.compress(msgspec.json.encode(self))).decode()

    @staticmethod
    def decode(text: str) -> Page:
        """Return the page in an offset's metadata."""
        return msgspec.json.decode(zlib.decompress(base64.b85decode(text)), type=Page)


class Deferrals:
    """The deferred topics of some ids. The methods raise KafkaException, and can then be called again.

    Attributes
    ----------
    outcomes
        The outcome of each id, by topic. No id may write to these topics.
    """

    def __init__(self, probe: Probe, name: str, topic: str) -> None:
        self.outcomes: dict[str, dict[str, bool]] = {}
        self._probe = probe
        self._name = name
        self._topic = topic
        self._pages: list[Page] = []
        self._renewed_at = -RENEWAL_SECONDS

    def load(self) -> None:
        """Read what earlier runs have stored."""
        while True:
            with closing(self._probe.new_consumer(f"{self._name}-markers-{len(self._pages)}")) as group:
                if not (text := clients.committed_metadata(group, self._topic)):
                    return
            self._keep(len(self._pages), Page.decode(text))

    def add(self, topics: Collection[str], outcomes: Mapping[str, bool]) -> None:
        """Defer topics. An id that is deferred already has written nothing there since, so it keeps its outcome."""
        by_ids: dict[frozenset[str], list[str]] = {}
        for topic in sorted(topics):
            if new := frozenset(outcomes).difference(self.outcomes.get(topic, ())):
                by_ids.setdefault(new, []).append(topic)
        for ids, own in by_ids.items():
            for page in _split(Page(own, {name: outcomes[name] for name in sorted(ids)})):
                free = (number for number, stored in enumerate(self._pages) if not stored.topics)
                self._save(next(free, len(self._pages)), page)

    def remove(self, topics: Collection[str]) -> None:
        """Forget topics whose markers are written."""
        for number, page in enumerate(self._pages):
            if len(rest := [topic for topic in page.topics if topic not in topics]) < len(page.topics):
                self._save(number, Page(rest, page.outcomes))
        for topic in topics:
            self.outcomes.pop(topic, None)

    def renew(self) -> None:
        """Store the pages again if that is due."""
        if time.monotonic() - self._renewed_at > RENEWAL_SECONDS:
            for number, page in enumerate(self._pages):
                self._save(number, page)
            self._renewed_at = time.monotonic()

    def _save(self, number: int, page: Page) -> None:
        with closing(self._probe.new_consumer(f"{self._name}-markers-{number}")) as group:
            [place] = group.commit(offsets=[TopicPartition(self._topic, 0, 0, page.encode())], asynchronous=False)
        if place.error is not None:
            raise KafkaException(place.error)
        self._keep(number, page)

    def _keep(self, number: int, page: Page) -> None:
        self._pages[number : number + 1] = [page]
        self.outcomes |= {topic: self.outcomes.get(topic, {}) | page.outcomes for topic in page.topics}


def _split(page: Page) -> Iterator[Page]:
    # Fewer topics can compress worse, so a page keeps some room.
    if len(page.topics) == 1 or len(page.encode()) <= 0.9 * PAGE_BYTES:
        yield page
    else:
        half = len(page.topics) // 2
        yield from _split(Page(page.topics[:half], page.outcomes))
        yield from _split(Page(page.topics[half:], page.outcomes))
