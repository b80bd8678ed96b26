"""The faults that leave partitions without a leader during a commit. They need the world of two brokers."""

import signal

from benchmarks.support import processes
from tests.faults.faults import TRANSACTION_SECONDS
from tests.faults.takeover_faults import TIMEOUT_SECONDS, StandbyWorld
from tests.faults.world import World
from tests.support.stream.broker_pair import FIRST, SECOND, BrokerPair

LEADER_LOST = "leader lost"

SETTINGS = {"topics.replication_factor": 1, "kafka.client.linger.ms": 0}
"""Without lingering, a transaction's records are usually stored by the time that it reaches its failpoint."""


def use_pair(world: World, pair: BrokerPair) -> World:
    """Put the input on the first broker, so that the load goes on, and half of the output on the second one."""
    topics = world.job.topics
    pair.create(topics.events, [FIRST, FIRST])
    pair.create(topics.subscriptions, [FIRST, FIRST], {"cleanup.policy": "compact"})
    pair.create(topics.notifications, [FIRST, SECOND], {"retention.ms": "-1"})
    pair.create(topics.dead_letters, [FIRST, SECOND])
    fault = leader_and_active_lost if isinstance(world, StandbyWorld) else leader_lost
    world.faults = {**world.faults, LEADER_LOST: lambda world: fault(world, pair)}
    return world


def leader_lost(world: World, pair: BrokerPair) -> None:
    """Let a transaction commit or time out without a leader, and kill the driver in half of the outages."""
    job, is_killed = world.job, world.random.random() < 0.5
    _suspend_in_commit(world)
    with pair.second_away():
        world.load(world.random.choice([0, 0, TRANSACTION_SECONDS]))
        processes.send(signal.SIGCONT, job.members())
        world.load(world.random.uniform(1, 4))
        if is_killed and job.process.wait(0) is None:
            job.kill()
            job.start(wait=False)
            world.load(world.random.uniform(0, 6))
    world.await_ready()


def leader_and_active_lost(world: StandbyWorld, pair: BrokerPair) -> None:
    """Let a transaction commit or time out without a leader, and the standby take over during the outage."""
    world.await_standby()
    _suspend_in_commit(world)
    with pair.second_away():
        if world.random.random() < 0.7:
            processes.send(signal.SIGCONT, world.job.members())
            world.load(1)
        world.job.clean_up()
        world.load(TIMEOUT_SECONDS + 2)
    world.swap()
    world.standby.start(wait=False)


def _suspend_in_commit(world: World) -> None:
    commit = world.job.settings.job.commit
    places = ["events.offsets-sent"] * (commit != "tasks") + ["task.offsets-sent"] * (commit != "driver")
    world.reach(world.random.choice(places + ["alerts.offsets-sent"] * world.has_policies), signal.SIGSTOP)
