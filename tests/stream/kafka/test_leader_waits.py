"""A destination without a leader is waited for once per outage. The cluster and the time are simulated.

`tests/faults/destination_faults.py` has the same incidents on three real brokers.
"""

import pickle
from types import SimpleNamespace

import pytest

from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.kafka import destinations
from tocsin.stream.kafka.destinations import NO_DEMAND, Demand, Destinations, Unavailable
from tocsin.stream.kafka.topic_descriptions import TopicDescriptions, TopicLimits, _describe_partitions

REPLICAS = {"a": [1], "b": [1], "c": [2], "replicated": [1, 2, 3], "pair": [2, 1], "own": [1], "letters": [3]}
UNAVAILABLE = "destination.unavailable"


class Cluster(TopicDescriptions):
    """Three brokers with ``min.insync.replicas=2``. One that is ``down`` leaves the metadata once it is ``fenced``."""

    def __init__(self):
        self.known, self.now, self.latency = {}, 0.0, 0.0
        self.down, self.fenced, self.later = set(), set(), {}
        self.limits = TopicLimits(min_in_sync=2)

    def sleep(self, seconds):
        self.now += seconds
        for due in [due for due in self.later if due <= self.now]:
            self.later.pop(due)()

    def kill(self, *brokers):
        self.down.update(brokers)
        self.later[self.now + 9] = lambda: self.fenced.update(self.down)

    def recover(self):
        self.down, self.fenced = set(), set()

    def older_than(self, seconds, topics, of_limits=False):
        return set(topics) - self.known.keys()

    def refresh(self, topics, with_limits=(), seconds=None):
        while len(self.down) == 3:
            self.sleep(1)
        self.sleep(self.latency if topics else 0)
        for topic in topics:
            replicas = [SimpleNamespace(id=broker) for broker in REPLICAS[topic]]
            in_sync = [node for node in replicas if node.id not in self.fenced]
            partition = SimpleNamespace(id=0, replicas=replicas, isr=in_sync, leader=next(iter(in_sync), None))
            self.known[topic] = _describe_partitions("id", [partition], self.limits, True)

    def find_silent(self, topics, seconds):
        silent = {broker for topic in topics for broker in self.known[topic].needed_brokers} & self.down
        self.sleep(seconds if silent else 0)
        return silent


@pytest.fixture
def cluster(monkeypatch):
    made = Cluster()
    monkeypatch.setattr(destinations, "TopicDescriptions", lambda configuration: made)
    monkeypatch.setattr(destinations, "time", SimpleNamespace(monotonic=lambda: made.now, sleep=made.sleep))
    return made


@pytest.fixture
def owner(cluster):
    return Destinations(load_settings(None, ["topics.notifications=own", "topics.dead_letters=letters"], {}), {})


@pytest.fixture
def prepare(cluster, owner):
    def run(*topics, by=owner, is_task=False):
        """Return the whole seconds of the wait, and the topics whose records become dead letters."""
        began, found = cluster.now, by.prepare(Demand(frozenset(topics)), is_task)
        assert {one.problem.reason for one in found.values() if one.problem} <= {UNAVAILABLE}
        return int(cluster.now - began), sorted(topic for topic, one in found.items() if one.problem)

    return run


def test_each_outage_is_waited_for_once_however_many_topics_it_affects(cluster, owner, prepare):
    assert prepare("a", "c", "replicated") == (0, [])
    cluster.kill(1)
    assert prepare("a", "c", "replicated") == (60, ["a"])
    assert prepare("a", "b", "pair", "c") == (0, ["a", "b", "pair"])
    assert owner.describe_outages() == [
        "the topics a, b, pair have a partition without a leader or with too few replicas, for lack of broker 1; the "
        "records become dead letters until that ends"
    ]
    cluster.recover()
    assert prepare("a", "b") == (0, [])
    assert owner.describe_outages() == []
    cluster.kill(1)
    assert prepare("b") == (60, ["b"])


def test_a_dead_follower_that_still_counts_as_in_sync_is_an_outage(cluster, prepare):
    assert prepare("pair", "replicated") == (0, [])
    cluster.kill(1)
    assert prepare("pair", "replicated") == (60, ["pair"])


def test_a_topic_with_fewer_replicas_than_old_brokers_need_is_an_outage(cluster, owner, prepare, monkeypatch):
    monkeypatch.setitem(REPLICAS, "letters", [3, 2, 1])
    cluster.limits = TopicLimits(min_in_sync=2, caps_minimum=False)
    assert prepare("a", "pair") == (60, ["a"])
    assert "the topic a has a partition with fewer replicas than min.insync.replicas" in owner.describe_outages()[0]
    cluster.limits = TopicLimits(min_in_sync=1, caps_minimum=False)
    assert prepare("a") == (0, [])


def test_required_spare_replicas_keep_topics_out_without_a_wait_whichever_broker_is_down(cluster):
    given = ["topics.notifications=own", "topics.dead_letters=letters", "topics.require_spare_replica=true"]
    owner = Destinations(load_settings(None, given, {}), {})

    def rejected():
        found = owner.prepare(Demand(frozenset(["a", "pair", "replicated", "own"])))
        return {topic: one.problem.reason for topic, one in found.items() if one.problem}

    for down in ((), (1,), (2,), (3,)):
        cluster.down = cluster.fenced = set(down)
        cluster.known.clear()
        assert rejected() == dict.fromkeys(["a", "pair"], "destination.no_spare_replica")
    assert (cluster.now, owner.describe_outages()) == (0, [])
    cluster.limits = TopicLimits(min_in_sync=1)
    assert rejected().keys() == {"a"}


def test_an_idle_job_notices_the_end_of_an_outage(cluster, owner, prepare):
    cluster.kill(1)
    prepare("a")
    cluster.recover()
    owner.prepare(NO_DEMAND)
    cluster.kill(1)
    assert prepare("a") == (60, ["a"])


def test_a_leader_that_returns_in_time_gets_its_records(cluster, owner, prepare):
    told = []
    cluster.kill(1)
    cluster.later |= {30: lambda: told.extend(owner.describe_outages()), 45: cluster.recover}
    assert prepare("a") == (45, [])
    assert "the topic a has" in told[0]
    assert told[0].endswith("all output waits for up to 60 s (topics.leader_wait_seconds)")


def test_an_outage_of_another_broker_gets_its_own_wait(cluster, prepare):
    cluster.kill(1)
    prepare("a")
    cluster.kill(2)
    assert prepare("a", "c") == (60, ["a", "c"])


def test_the_time_for_describing_many_topics_is_part_of_the_wait(cluster, prepare):
    cluster.kill(1)
    cluster.sleep(9)
    cluster.latency = 0.75
    assert prepare("a", "c") == (60, ["a"])


def test_an_outage_that_begins_during_the_wait_for_another_does_not_stop_the_job(cluster, prepare, monkeypatch):
    monkeypatch.setitem(REPLICAS, "d", [4])
    cluster.kill(1)
    cluster.later |= {50: lambda: cluster.kill(2), 100: lambda: (cluster.recover(), cluster.kill(4))}
    seconds, closed = prepare("a", "c", "d")
    assert (seconds > 120, closed) == (True, ["d"])


def test_the_time_without_any_broker_does_not_count(cluster, prepare):
    prepare("a")
    cluster.kill(1, 2, 3)
    cluster.later |= {55: lambda: (cluster.down.difference_update({2, 3}), cluster.fenced.difference_update({2, 3}))}
    cluster.later |= {70: cluster.recover}
    assert prepare("a") == (70, [])


def test_the_jobs_own_topics_are_left_to_the_producer(cluster, prepare):
    cluster.kill(1)
    assert prepare("own") == (0, [])
    cluster.kill(3)
    with pytest.raises(Unavailable, match="the topic a has a partition without a leader"):
        prepare("a")


def test_a_task_leaves_the_wait_to_the_driver(cluster, owner, prepare, monkeypatch):
    def copy():
        with monkeypatch.context() as patch:
            patch.setattr(destinations.time, "sleep", None)
            return pickle.loads(pickle.dumps(owner))

    cluster.kill(1)
    with pytest.raises(Unavailable) as raised:
        prepare("a", "c", by=copy(), is_task=True)
    assert (raised.value.topics, cluster.now) == (["a"], 6)
    assert prepare(*raised.value.topics) == (60, ["a"])
    assert prepare("a", "b", "c", by=copy(), is_task=True) == (0, ["a", "b"])
