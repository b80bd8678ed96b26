"""On a subscriptions topic as Tocsin creates it, the last acknowledged write wins, whatever the producers' clocks."""

import time

import pytest

from tests.support.stream.indexing import Indexing
from tocsin.stream.kafka.partitioners import partition_of

IDS = [f"s{number}" for number in range(8)]
MINUTE = 60_000


@pytest.fixture
def job(broker, tmp_path):
    job = Indexing(broker.bootstrap_servers, tmp_path, partitions=2, broker_times=True)
    yield job
    job.stop()


def write_elsewhere(job, id_, text, skew):
    """Write to the partition that the client does not choose, in a millisecond of its own."""
    time.sleep(0.002)
    job.write(id_, text, 1 - partition_of(id_.encode(), "consistent", 2), time.time_ns() // 10**6 + skew)
    time.sleep(0.002)


def test_the_last_write_wins_over_fast_and_slow_clocks_also_in_a_rebuild(job, client):
    for id_ in IDS:
        write_elsewhere(job, f"fast/{id_}", "n = 1", MINUTE)
        client.subscribe(f"fast/{id_}", "n = 2")
        client.subscribe(f"slow/{id_}", "n = 1")
        write_elsewhere(job, f"slow/{id_}", "n = 2", -MINUTE)
        write_elsewhere(job, f"removed/{id_}", None, MINUTE)
        client.subscribe(f"removed/{id_}", "n = 2")
        write_elsewhere(job, f"again/{id_}", "n = 1", MINUTE)
        client.unsubscribe(f"again/{id_}")
        client.subscribe(f"again/{id_}", "n = 2")
    wanted = {f"{kind}/{id_}": "n = 2" for kind in ("fast", "slow", "removed", "again") for id_ in IDS}
    job.start()
    job.catch_up(at_once=7)
    assert job.filters() == wanted
    job.lose_state()
    job.rebuild()
    assert job.filters() == wanted


def test_a_write_that_follows_a_removal_at_once_beats_the_one_before_it(job, client):
    """The first write is in the higher partition, which would win a tie."""
    ids = [id_ for number in range(400) if partition_of((id_ := f"s{number}").encode(), "consistent", 2) == 0]
    for id_ in ids:
        job.write(id_, "n = 1", partition=1)
        client.unsubscribe(id_)
        client.subscribe(id_, "n = 2")
    job.start()
    job.catch_up()
    assert job.filters() == dict.fromkeys(ids, "n = 2")


def test_a_replay_gets_a_new_timestamp_and_still_undoes_no_later_write(job, client):
    long = "a = 1 and b = 2 and c = 3"
    for id_ in ("fixed", "before", "after"):
        write_elsewhere(job, id_, long, MINUTE)
    job.start(**{"limits.leaves": 2})
    job.catch_up()
    client.subscribe("before", "a = 2")
    job.start()
    assert {letter.key for letter in client.replay(client.dead_letters()).sent} == {b"fixed", b"after"}
    client.subscribe("after", "a = 2")
    job.catch_up()
    assert job.filters() == {"fixed": long, "before": "a = 2", "after": "a = 2"}
