"""Tells whether the brokers are known to be older than the first release that drops markers."""

import math
import threading
import time
from weakref import WeakValueDictionary

from confluent_kafka import KafkaException
from confluent_kafka.admin import ConfigResource, ResourceType

from tocsin.stream.base.common.threads import start_thread
from tocsin.stream.base.config.settings import Settings
from tocsin.stream.kafka import client_config, clients
from tocsin.stream.kafka.logins import login_key
from tocsin.stream.kafka.markers.probe import Probe

OF_EVERY_RELEASE, SINCE_4_3 = "transaction.state.log.load.buffer.size", "cordoned.log.dirs"
"""Properties of a broker. A service that hides the first one may hide the second too."""

ANSWER_SECONDS = 2.0

FRESH_SECONDS = 20.0
"""Brokers are upgraded while jobs run, and that is when partitions lose their leaders."""

VALID_SECONDS = 3 * FRESH_SECONDS
"""Nobody asks while an instance is a standby, for example."""

_known: WeakValueDictionary[str, Releases] = WeakValueDictionary()


def may_drop_markers(settings: Settings) -> bool:
    """Ask the brokers once."""
    return Releases(settings).may_drop_markers()


class Releases:
    """The latest knowledge about the brokers. Any thread may use it."""

    def __init__(self, settings: Settings) -> None:
        self._probe = Probe(client_config.common(settings))
        self._lock = threading.Lock()
        self._are_old = False
        self._asked_at = -math.inf

    @staticmethod
    def of(settings: Settings) -> Releases:
        """Return what this process's guards know about the brokers of these settings."""
        return _known.setdefault(login_key(settings), Releases(settings))

    def may_drop_markers(self) -> bool:
        """Return the latest answer, and renew it in the background if it is stale. Wait only if none is valid."""
        with self._lock:
            age = time.monotonic() - self._asked_at
            if age > VALID_SECONDS:
                self._asked_at, self._are_old = time.monotonic(), False
                self._ask()
            elif age > FRESH_SECONDS:
                self._asked_at = time.monotonic()
                start_thread("broker-releases", self._ask)
        return not self._are_old

    def disconnect(self) -> None:
        """Drop the client. The next renewal creates another."""
        self._probe.renew()

    def _ask(self) -> None:
        try:
            nodes, admin = self._probe.brokers(ANSWER_SECONDS), self._probe.admin
            brokers = [ConfigResource(ResourceType.BROKER, str(node.id)) for node in nodes]
            # A request can name only one broker.
            answers = [admin.describe_configs([one], request_timeout=ANSWER_SECONDS)[one] for one in brokers]
            configs = [answer.result() for answer in answers]
        except KafkaException as error:
            if error.args[0].code() not in clients.TRANSIENT_ERRORS:
                self._are_old = False
        else:
            self._are_old = bool(configs) and all(OF_EVERY_RELEASE in one and SINCE_4_3 not in one for one in configs)
