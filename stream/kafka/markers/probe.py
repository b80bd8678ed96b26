"""The clients with which a guard looks at partitions and at a group's offsets."""

from collections.abc import Callable, Collection

from confluent_kafka import Consumer, KafkaException, Node, TopicPartition

from tocsin.stream.kafka import client_config
from tocsin.stream.kafka.clients import PartitionKey
from tocsin.stream.kafka.finalization import AdminClient

FIRST_SECONDS, LONGEST_SECONDS = 0.1, 2.0
"""The wait for offsets doubles while they do not come. Withheld offsets look like a slow answer."""


class Probe:
    """One thread at a time may use it. ``configuration`` is `client_config.common`.

    The offsets come from a consumer. If the admin client loses a group's coordinator, librdkafka aborts the process.
    """

    def __init__(self, configuration: client_config.Configuration) -> None:
        self.configuration = configuration
        self._admin: AdminClient | None = None
        self._consumers: dict[str, Consumer] = {}
        self._seconds = FIRST_SECONDS

    @property
    def admin(self) -> AdminClient:
        """The admin client, which is created when it is needed."""
        if (admin := self._admin) is None:
            admin = self._admin = AdminClient(self.configuration)
        return admin

    def ask[Answer](self, question: Callable[[AdminClient], Answer]) -> Answer:
        """Send admin requests; any thread may. After a KafkaException, the next ones have a new client.

        librdkafka sends most of them to one broker, and keeps waiting for that one if it has left the cluster.
        """
        self.admin.poll(0)  # or its log lines would pile up
        try:
            return question(self.admin)
        except KafkaException:
            self.renew()
            raise

    def renew(self) -> None:
        """Replace the admin client, and with it what it knows about the cluster."""
        self._admin = None

    def brokers(self, seconds: float) -> list[Node]:
        """Return the brokers of the cluster; raises KafkaException."""
        return self.ask(lambda admin: list(admin.describe_cluster(request_timeout=seconds).result().nodes))

    def new_consumer(self, group: str) -> Consumer:
        """Return a consumer that reads the stable offsets of a group, and never joins it."""
        return Consumer(self.configuration | client_config.group_properties(group))

    def stable_offsets(self, group: str, places: Collection[PartitionKey]) -> dict[PartitionKey, int] | None:
        """Return a group's offsets, or None if they are withheld or its coordinator does not answer."""
        if group not in self._consumers:
            self._consumers[group] = self.new_consumer(group)
        consumer = self._consumers[group]
        consumer.poll(0)  # or its log lines would pile up
        try:
            found = consumer.committed([TopicPartition(*place) for place in places], self._seconds)
        except KafkaException:
            if self._seconds == LONGEST_SECONDS:  # a consumer that has lived through an outage may never reconnect
                self._consumers.pop(group).close()
            self._seconds = min(2 * self._seconds, LONGEST_SECONDS)
            return None
        if any(place.error is not None for place in found):
            return None
        self._seconds = max(self._seconds * 0.9, FIRST_SECONDS)
        return {(place.topic, place.partition): max(0, place.offset) for place in found}

    def close(self) -> None:
        """Close the clients."""
        self._admin = None
        while self._consumers:
            self._consumers.popitem()[1].close()
