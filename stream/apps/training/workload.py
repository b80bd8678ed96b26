"""The traffic of a training. The JVM only moves records, so their content hardly matters, but their timing does."""

import itertools
import time
from collections.abc import Callable

from tocsin.stream.base.config.settings import Settings
from tocsin.stream.kafka import client_config
from tocsin.stream.kafka.producer import Producer, enqueue

SUBSCRIPTIONS = 20_000
"""Too many for the driver to index them itself."""

BACKLOG = 100_000
"""Enough events for large micro-batches, which run as generated code."""

TICK_SECONDS = 0.01
EVENTS_PER_TICK = 10

TICKS_PER_UPDATE = 200
"""Updates are further apart than the job follows their topic, so each is a micro-batch."""


class Workload:
    """Publishes subscriptions, and events of which one in ten has a match. ``check`` is called often, and may raise."""

    def __init__(self, settings: Settings, check: Callable[[], None]) -> None:
        self._topics = settings.topics
        self._check = check
        self._producer = Producer(client_config.producer(settings))
        self._events = itertools.cycle(range(10 * SUBSCRIPTIONS))

    def subscribe(self) -> None:
        """Publish the initial subscriptions."""
        for number in range(SUBSCRIPTIONS):
            self._subscribe(number)
        self._flush()

    def publish_backlog(self) -> None:
        """Publish many events at once."""
        self._publish(BACKLOG)
        self._flush()

    def publish_steadily(self, seconds: float) -> None:
        """Publish events for many small micro-batches, and now and then an update."""
        for tick in range(round(seconds / TICK_SECONDS)):
            self._publish(EVENTS_PER_TICK)
            if tick % TICKS_PER_UPDATE == 0:
                self._subscribe(tick)
            self._check()
            time.sleep(TICK_SECONDS)
        self._flush()

    def _subscribe(self, number: int) -> None:
        value = b'{"filter": "item = %d"}' % (10 * number)
        enqueue(self._producer, self._wait, self._topics.subscriptions, value, b"%d" % number)

    def _publish(self, count: int) -> None:
        for number in itertools.islice(self._events, count):
            value = b'{"item": %d, "text": "%0200d"}' % (number, number)
            enqueue(self._producer, self._wait, self._topics.events, value, b"%d" % number)

    def _wait(self, seconds: float) -> None:
        self._check()
        self._producer.poll(seconds)

    def _flush(self) -> None:
        while self._producer.flush(0.1):
            self._check()
