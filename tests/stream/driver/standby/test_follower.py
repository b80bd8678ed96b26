"""A standby's index has what the active instance accepted, and a takeover continues from it."""

import random

import pytest

from tests.support.seeds import seeds
from tests.support.stream.indexing import follower_of, instances
from tocsin.index.segments import deletions
from tocsin.index.segments.manifest import latest, latest_version
from tocsin.stream.commit.transaction_errors import Fenced
from tocsin.stream.state import subscription_state
from tocsin.stream.state.startup import tombstones


@pytest.fixture
def pair(broker, tmp_path):
    """The active instance, which has started, and another on the same topics."""
    with instances(broker.bootstrap_servers, tmp_path) as both:
        yield both


@pytest.mark.parametrize("seed", seeds(1, 9))
def test_indexes_agree_through_random_writes_restarts_and_takeovers(pair, seed):
    (active, standby), draw, wanted, rejected = pair, random.Random(seed), {}, 0
    for _ in range(3):
        with follower_of(standby) as follower:
            for _ in range(3):
                for _ in range(draw.randrange(1, 8)):
                    id_, text = f"s{draw.randrange(6)}", draw.choice([None, "a = = 1", f"a = {draw.randrange(99)}"])
                    active.write(id_, text, draw.randrange(3))
                    rejected += text == "a = = 1"
                    wanted |= {} if text == "a = = 1" else {id_: text}
                active.step({partition: draw.randrange(4) for partition in range(3)})
                if draw.random() < 0.7:
                    follower.step()
                    assert standby.filters() == active.filters()
        active.stop()
        active, standby = standby, active
        active.clock = standby.clock
        active.start()
        active.catch_up()
        assert active.filters() == {id_: text for id_, text in wanted.items() if text}
    assert len(active.dead_letters()) == rejected


def test_listed_and_folded_deletions_survive_a_takeover_without_a_repair(pair, monkeypatch):
    monkeypatch.setattr(deletions, "MAX_RECENT", 1)
    active, standby = pair
    for id_ in "abcde":
        active.write(id_, "a = 1")
    with follower_of(standby) as follower:
        for id_ in ("absent", *"dac"):
            active.write(id_, None)
            active.catch_up()
            follower.step()
    (entry,) = latest(standby.index).segments
    assert entry.dead
    assert entry.recent
    active.stop()
    standby.start()
    standby.prepared.state.verify()
    assert set(standby.filters()) == {"b", "e"}
    assert latest(standby.index).segments == (entry,)


def test_a_subscription_that_is_too_large_for_the_state_is_read_from_its_topic(pair):
    active, standby = pair
    active.prepared.subscriptions_output.state_record_bytes = 200
    active.write("large", " or ".join(f"a{n} = 1" for n in range(20)))
    active.catch_up()
    with follower_of(standby) as follower:
        follower.step()
        assert follower.store.get([b"large"])[b"large"].omitted
    assert standby.filters() == active.filters() != {}


def test_a_standby_that_was_stopped_for_too_long_loads_again(pair):
    active, standby = pair
    active.write("old", "a = 1")
    active.catch_up()
    with follower_of(standby) as follower:
        follower.step()
    (standby.index / tombstones.FILE).write_text('{"time": 1}')
    active.write("new", "a = 2")
    active.catch_up()
    with follower_of(standby) as follower:
        assert standby.filters() == {}
        follower.step()
    assert "it may have missed deletions" in standby.log[-1]
    standby.start()
    assert standby.filters() == {"old": "a = 1", "new": "a = 2"}


def test_a_deposed_instance_does_not_skip_the_state_of_its_successor(pair, monkeypatch):
    monkeypatch.setattr(subscription_state, "MAINTENANCE_SECONDS", 0)
    deposed, successor = pair
    deposed.write("old", "a = 1")
    deposed.catch_up()
    deposed.write("later", "a = 2")
    deposed.prepared.state.maintain(deposed.prepared.progress.indexed)  # fetches a horizon, which the next step reaches
    with monkeypatch.context() as frozen:
        frozen.setattr(deposed.prepared.state, "maintain", lambda _: None)
        deposed.catch_up()
    with follower_of(successor) as follower:
        follower.step()
    successor.start()
    deposed.write("old", None)
    successor.catch_up()
    with pytest.raises(Fenced):
        deposed.prepared.state.maintain(deposed.prepared.progress.indexed)
    deposed.stop()
    successor.clock = deposed.clock
    successor.write("new", "a = 3")
    successor.catch_up()
    with follower_of(deposed) as follower:
        follower.step()
    assert deposed.filters() == {"later": "a = 2", "new": "a = 3"}


@pytest.mark.parametrize("is_same_host", [False, True])
def test_a_takeover_during_a_rebuild_keeps_no_subscription_whose_tombstone_has_expired(pair, is_same_host):
    """The state has an id that the topic lacks. Hiding its record stands for compaction, which would take longer."""
    first, second = pair
    first.write("gone", "a = 1")
    first.write("kept", "a = 2", partition=1)
    first.catch_up()
    first.stop()
    for id_ in ("new", "newer"):
        first.write(id_, "a = 3", partition=1)
    (first.index / tombstones.FILE).write_text('{"time": 1}')
    read, opened = first.records, latest_version(first.index)
    first.records = second.records = lambda *place: [record for record in read(*place) if record.key() != b"gone"]

    first.start(standby="true")
    first.step([1, 2, 0])
    assert latest_version(first.index) > opened  # a standby's workers know the versions that they have opened by number
    first.stop()
    successor = first if is_same_host else second
    with follower_of(successor) as follower:
        follower.step()
    successor.start(standby="true")
    successor.catch_up()
    assert successor.filters().keys() == {"kept", "new", "newer"}

    with follower_of(other := second if is_same_host else first) as follower:
        follower.step()
    assert other.filters() == successor.filters()
