"""Incidents of one tenant's topic, on three brokers. The job must stay up, and the other tenants must not wait long.

Each incident has tenants of its own. Their records must be in their topic or among the dead letters, exactly once,
unless they may have been deleted with the topic.
"""

import contextlib
import signal
import time
import uuid
from collections import Counter
from functools import partial

from confluent_kafka.admin import AdminClient, NewTopic

from benchmarks.support import processes
from tests.e2e.harness import PATIENCE, quiet
from tests.faults.cluster import NODES
from tests.faults.forwarding import IDS, NUMBER, PASSING, SHARED_KEYS
from tests.faults.world import ARMED_SECONDS, Unexplained
from tests.support.stream.committed_records import committed
from tests.support.stream.routing import as_record
from tests.support.waiting import wait_for
from tocsin.stream.kafka.partitioners import partition_of
from tocsin.stream.monitoring.status import status_of

WAIT_SECONDS, FAILOVER_SECONDS = 30.0, 45.0
"""How long the other tenants may wait in any incident, and how much longer if a broker dies."""

MISSING_TOPICS, EVENTS_FOR_MISSING = 3_000, 10

MISSING, UNAVAILABLE, NO_SPARE = "destination.missing", "destination.unavailable", "destination.no_spare_replica"


class Tenants:
    """New topics, which get the events with `SHARED_KEYS` from now on, or those among the next ``events``."""

    def __init__(self, world, count=1, events=10**9):
        self._world, self._check = world, world.forwarding
        self._admin = AdminClient(quiet(world.servers))
        [prefix] = world.job.settings.topics.output_prefixes
        self.topics = [f"{prefix}{PASSING}{uuid.uuid4().hex[:8]}-{number}" for number in range(count)]
        self.topic, self._partitions = self.topics[0], 0
        self._numbers = range(self._check.drawn, self._check.drawn + events)
        self._kept_from = self._numbers.start

    def subscribe(self):
        keys = ", ".join(repr(key.decode()) for key in SHARED_KEYS)
        numbers = f'to_number("$headers.{NUMBER}") between {self._numbers[0]} and {self._numbers[-1]}'
        text = f'"$key" in ({keys}) and {numbers}'
        self._world.client.subscribe({topic: {"filter": text, "topic": topic} for topic in self.topics})

    def create(self, partitions, *brokers):
        """Create the topic, with three replicas or with one on each of these brokers. The first is the leader."""
        placed = {"replica_assignment": [[*brokers]] * partitions} if brokers else {"replication_factor": 3}
        self._admin.create_topics([NewTopic(self.topic, partitions, **placed)])[self.topic].result(PATIENCE)
        self._partitions = partitions

    def await_known(self):
        wait_for(lambda: self.topic in self._admin.list_topics(timeout=PATIENCE).topics, PATIENCE)

    def delete(self):
        self._admin.delete_topics([self.topic])[self.topic].result(PATIENCE)
        self._partitions = 0

    def expect_all_from_now(self):
        self._kept_from = self._check.drawn

    def judge(self, reasons=(), is_served=True):
        """Check the records and remove the tenants. If it ``is_served``, the topic must get the last events."""
        self._world.catch_up()
        first_of_last = self._check.drawn
        _load(self._world, 1.0)
        self._world.catch_up()
        self._world.client.unsubscribe(self.topics)
        sent, verdict = self._check.sent_with_shared_keys(self._numbers), self._check.passing_verdict
        letters = self._check.take_passing_letters(*self.topics)
        found = Counter((letter.destination, _number(letter.headers)) for letter in letters)
        for reason in {letter.reason for letter in letters} - set(reasons):
            verdict.note("wrong", f"{self.topic} has a dead letter with the reason {reason}")
        if is_served and any(number >= first_of_last for _, number in found):
            verdict.note("wrong", f"{self.topic} is back, but its records are still dead letters")
        found.update((self.topic, number) for number in self._read(sent, verdict))
        for place in found.keys() | {(topic, number) for topic in self.topics for number in sent}:
            if place[1] not in sent or found[place] > 1:
                verdict.note("doubled", f"{place[0]} has the event {place[1]} {found[place]} times")
            elif not found[place] and place[1] >= self._kept_from:
                verdict.note("lost", f"{place[0]} has neither the event {place[1]} nor its dead letter")
            else:
                verdict.right += found[place]
        if self._partitions:
            self.delete()

    def _read(self, sent, verdict):
        """Yield the numbers of the events in the topic, after checking their bytes and their partitions."""
        for message in committed(self._world.job.settings, self.topic) if self._partitions else ():
            record = as_record(message)
            number = _number(record.headers)
            if record._replace(headers=tuple(one for one in record.headers if one[0] != IDS)) != sent.get(number):
                verdict.note("wrong", f"{record} in {self.topic} differs from {sent.get(number)}")
            # The job takes a few seconds to notice that a topic has other partitions.
            if number >= self._kept_from and message.partition() != partition_of(
                record.key, "murmur2", self._partitions
            ):
                verdict.note("wrong", f"{record} is in partition {message.partition()} of {self.topic}")
            yield number


def _number(headers):
    return int(dict(headers)[NUMBER])


def _load(world, seconds):
    """Generate load that includes an event for the tenants. During a failover, a single round can take all the time."""
    numbers = range(world.forwarding.drawn, 10**9)
    world.load(seconds)
    while not world.forwarding.sent_with_shared_keys(numbers):
        world.load(0.1)


def _served(world, partitions, *brokers):
    """Return a new tenant whose topic the job has written to."""
    tenant = Tenants(world)
    tenant.create(partitions, *brokers)
    tenant.await_known()
    tenant.subscribe()
    _load(world, 1.0)
    world.catch_up()
    return tenant


def _time_others(world, most, seconds=2.0):
    """Publish events, and measure how long it takes from the first until the job has committed all of them."""
    began = time.monotonic()
    _load(world, seconds)
    world.catch_up()
    world.waits.append(waited := time.monotonic() - began)
    if waited > most:
        world.complaints.append(f"the other tenants waited {waited:.0f} s, and {most:.0f} s are allowed")


@contextlib.contextmanager
def _dead(world, node):
    broker = world.cluster.brokers[node]
    broker.kill()
    try:
        yield
    finally:
        world.under_load(broker.start)
        world.await_healthy()


def topic_deleted(world):
    tenant = _served(world, 3)
    world.under_load(tenant.delete)
    tenant.expect_all_from_now()
    _time_others(world, WAIT_SECONDS)
    tenant.judge([MISSING], is_served=False)


def fewer_partitions(world):
    tenant = _served(world, 8)
    world.under_load(lambda: (tenant.delete(), tenant.create(2)))
    _time_others(world, WAIT_SECONDS, seconds=6.0)
    tenant.expect_all_from_now()
    tenant.judge([MISSING])


def many_missing(world):
    tenants = Tenants(world, MISSING_TOPICS, EVENTS_FOR_MISSING)
    tenants.subscribe()
    world.client.await_committed(world.job.subscriptions_group, world.job.topics.subscriptions)
    _time_others(world, WAIT_SECONDS, seconds=1.0)
    tenants.judge([MISSING], is_served=False)


def new_topic_without_a_broker(world):
    """The first description of a replicated topic is due just after a broker has died."""
    tenant = Tenants(world)
    tenant.create(3)
    tenant.await_known()
    tenant.subscribe()
    with _dead(world, world.random.choice(NODES)):
        _time_others(world, WAIT_SECONDS + FAILOVER_SECONDS)
    tenant.judge()


def only_replica_killed(world):
    """The broker dies between two transactions. A second tenant on it causes no second wait."""
    node, patience = world.random.choice(NODES), world.job.settings.topics.leader_wait_seconds
    later = Tenants(world)
    later.create(1, node)
    tenant = _served(world, 2, node)
    with _dead(world, node):
        _time_others(world, patience + WAIT_SECONDS + FAILOVER_SECONDS)
        _await_named(world, tenant.topic, "dead letters")
        world.client.subscribe({later.topic: {"filter": "\"$key\" = 'k0'", "topic": later.topic}})
        _time_others(world, WAIT_SECONDS, seconds=3.0)
        world.client.unsubscribe([later.topic])
    world.catch_up()
    world.forwarding.take_passing_letters(later.topic)
    later.delete()
    tenant.judge([UNAVAILABLE])


def needed_follower_killed(world):
    """The broker dies while the job is idle, and still counts as in sync when the next event comes."""
    leader, follower = world.random.sample(NODES, 2)
    tenant = _served(world, 2, leader, follower)
    with _dead(world, follower):
        _time_others(world, world.job.settings.topics.leader_wait_seconds + WAIT_SECONDS + FAILOVER_SECONDS)
        _await_named(world, tenant.topic, "dead letters")
    tenant.judge([UNAVAILABLE])


def killed_without_spares(node, world):
    """With ``topics.require_spare_replica``, a broker that two tenants depend on dies inside a transaction."""
    lacking, sound = [Tenants(world), Tenants(world)], Tenants(world)
    lacking[0].create(2, node)
    lacking[1].create(2, node % len(NODES) + 1, node)
    sound.create(3)
    for tenant in (*lacking, sound):
        tenant.await_known()
        tenant.subscribe()
    _load(world, 1.0)
    world.catch_up()
    with _dead_in_a_transaction(world, node):
        _time_others(world, FAILOVER_SECONDS)
    _await_named(world, lacking[1].topic, "require_spare_replica")
    for tenant in lacking:
        tenant.judge([NO_SPARE], is_served=False)
    sound.judge()


@contextlib.contextmanager
def _dead_in_a_transaction(world, node):
    world.job.arm("events.offsets-sent" if world.commit == "driver" else "task.offsets-sent", signal.SIGSTOP)
    world.burst(False)  # so that the transaction has records for the tenants
    world.load_while(lambda: world.job.armed, ARMED_SECONDS)
    world.job.disarm()
    with _dead(world, node):
        time.sleep(0.1)  # the failpoint is disarmed just before the signal is sent
        processes.send(signal.SIGCONT, world.job.members())
        yield


def only_replica_killed_in_a_transaction(world):
    """Kafka cannot complete that transaction. The job names the topic, and continues once the broker is back."""
    node = world.random.choice(NODES)
    tenant = _served(world, 2, node)
    with _dead_in_a_transaction(world, node):
        world.load(2.0)
        _await_named(world, tenant.topic, "during a transaction")
    tenant.judge([UNAVAILABLE])


def _await_named(world, topic, words):
    def is_named():
        world.job.process.check()
        status = status_of(world.job.settings)
        return any(topic in text and words in text for text in status.output_delays + status.output_warnings)

    try:
        wait_for(lambda: is_named() and topic in world.job.process.log.read_text(), PATIENCE)
    except AssertionError as error:
        raise Unexplained(f"the status or the log does not name {topic}") from error


DESTINATION_FAULTS = {
    "destination deleted": topic_deleted,
    "destination with fewer partitions": fewer_partitions,
    "destinations missing": many_missing,
    "destination new, broker killed": new_topic_without_a_broker,
}

OUTAGE_FAULTS = {
    "destination leaderless": only_replica_killed,
    "destination leaderless in a transaction": only_replica_killed_in_a_transaction,
    "destination without its follower": needed_follower_killed,
}
"""The incidents that ``topics.require_spare_replica`` rules out."""

SPARE_FAULTS = {f"no spare replica, broker {node} killed": partial(killed_without_spares, node) for node in NODES}
"""Those that take their place."""
