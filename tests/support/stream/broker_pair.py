"""Two brokers with one replica of each partition, so that a partition can lose its leader while the cluster goes on."""

import os
import signal
from contextlib import contextmanager, suppress
from functools import reduce

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, NewTopic

from tests.e2e.harness import quiet
from tests.support.ports import free_ports
from tests.support.stream.brokers import Broker
from tests.support.waiting import wait_for
from tocsin.stream.base.jvm.broker import HOST, new_cluster_id

FIRST, SECOND = 1, 2

OFFSET_LEADERS = [FIRST] * 7 + [SECOND]

BOTH = f"""
controller.quorum.voters={FIRST}@{HOST}:%d
offsets.topic.num.partitions={len(OFFSET_LEADERS)}
transaction.state.log.num.partitions=1
broker.heartbeat.interval.ms=300
"""


class BrokerPair:
    """The first broker is the controller and coordinates all transactions. The second one can be taken away.

    ``listeners`` has the further ones of each broker; see `listener_properties`.
    """

    def __init__(self, folder, release=None, properties="", listeners=({}, {}), protocol="PLAINTEXT"):
        [controller], cluster = free_ports(1), new_cluster_id()
        both = BOTH % controller
        own = (
            listener_properties(listeners[0], protocol, f",CONTROLLER://{HOST}:{controller}"),
            listener_properties(listeners[1], protocol, "") + f"process.roles=broker\nnode.id={SECOND}\n",
        )
        self.first, self.second = (
            Broker(folder / f"broker-{node}", properties=both + lines + properties, release=release, cluster_id=cluster)
            for node, lines in zip((FIRST, SECOND), own, strict=True)
        )

    def __enter__(self):
        try:
            self.first.start()
            self.second.start()
            self.admin = AdminClient(quiet(self.first.bootstrap_servers))
            wait_for(lambda: len(self.admin.list_topics(timeout=30).brokers) == 2, 60)
            self.create("__transaction_state", [FIRST], {"cleanup.policy": "compact"})
            self.create("__consumer_offsets", OFFSET_LEADERS, {"cleanup.policy": "compact"})
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *error):
        self.second.kill()
        self.first.kill()

    def create(self, topic, leaders, config=None):
        new = NewTopic(topic, len(leaders), replica_assignment=[[one] for one in leaders], config=config or {})
        self.admin.create_topics([new])[topic].result(60)
        wait_for(lambda: topic in self.admin.list_topics(timeout=30).topics, 60)

    @contextmanager
    def second_away(self):
        """Suspend the second broker until the block ends. It begins once its partitions have no leader."""
        os.kill(self.second.pid, signal.SIGSTOP)
        try:
            wait_for(lambda: self._last_offsets_leader() == -1, 60, "the second broker is still a leader")
            yield
        finally:
            os.kill(self.second.pid, signal.SIGCONT)
            wait_for(lambda: self._last_offsets_leader() == SECOND, 60, "the second broker has not returned")

    def _last_offsets_leader(self):
        with suppress(KafkaException):
            admin = AdminClient(quiet(self.first.bootstrap_servers))  # an older one may ask the suspended broker
            topic = admin.list_topics("__consumer_offsets", 1).topics["__consumer_offsets"]
            return topic.partitions[len(OFFSET_LEADERS) - 1].leader


def coordinator_of(group):
    """Return the broker with a group's offsets. Kafka places them by the hash code that Java gives the name."""
    code = reduce(lambda total, letter: (31 * total + ord(letter)) % 2**32, group, 0)
    return OFFSET_LEADERS[min(code, 2**32 - code) % len(OFFSET_LEADERS)]


def listener_properties(further, protocol="PLAINTEXT", controller=",CONTROLLER://{host}:{controller_port}"):
    """Return the properties of a broker with further listeners: for each name, its port and its advertised address."""
    bound = "".join(f",{name}://{HOST}:{port}" for name, (port, _) in further.items())
    advertised = "".join(f",{name}://{address}" for name, (_, address) in further.items())
    protocols = "".join(f",{name}:{protocol}" for name in further)
    return (
        f"listeners=CLIENT://{{host}}:{{port}}{bound}{controller}\n"
        f"advertised.listeners=CLIENT://{{host}}:{{port}}{advertised}\n"
        f"listener.security.protocol.map=CLIENT:PLAINTEXT,CONTROLLER:PLAINTEXT{protocols}\n"
    )
