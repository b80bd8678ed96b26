"""A removal reaches the records of every producer, and never a subscription that is written after it."""

import time
from contextlib import ExitStack

import pytest
from msgspec.structs import replace

import tocsin
from tests.e2e.harness import set_topic_config
from tests.support.stream.indexing import Indexing
from tocsin.stream.kafka.partitioners import partition_of
from tocsin.stream.records.entries import decode_entry

IDS = [f"s{number}" for number in range(8)]
MINUTE = 60_000


def now():
    return time.time_ns() // 1_000_000


def write_elsewhere(job, id_, text, skew=0):
    job.write(id_, text, 1 - partition_of(id_.encode(), "consistent", 2), now() + skew)


def entries(job):
    records = job.records(job.state_topic, 0)
    return {id_: decode_entry(one.value()) for one in records if (id_ := one.key().decode(errors="replace")) in IDS}


@pytest.mark.parametrize("replaces", [False, True], ids=["unsubscribe", "replace"])
def test_no_record_of_a_removed_id_survives_whatever_its_partition_and_clock(job, client, while_indexing, replaces):
    job.start()
    for id_ in IDS:
        client.subscribe(id_, "own = 1")
        write_elsewhere(job, id_, "java = 1", MINUTE)
    job.catch_up()
    if replaces:
        assert while_indexing(client.replace, [], allow_empty=True, wait=True).removed == len(IDS)
    else:
        for id_ in IDS:
            receipt = while_indexing(client.unsubscribe, id_, wait=True)
            assert receipt.partition == partition_of(id_.encode(), "consistent", 2)
    assert job.filters() == {}
    assert [entry.can_expire for entry in entries(job).values()] == [True] * len(IDS)
    kept = {(part, one.key()): one.value() for part in (0, 1) for one in job.records(job.source, part)}
    assert set(kept.values()) == {None}, "compaction keeps the last record of each key and partition"


@pytest.mark.parametrize(
    "config",
    [{}, {"message.timestamp.type": "LogAppendTime"}, {"message.timestamp.before.max.ms": str(2 * MINUTE)}],
    ids=["defaults", "LogAppendTime", "no old timestamps"],
)
def test_an_id_that_is_written_again_at_once_stays_even_with_a_slower_clock(job, client, config):
    for name, value in config.items():
        set_topic_config(job.bootstrap, job.source, name, value)
    for id_ in IDS[:4]:
        client.subscribe(id_, "n = 1")
        client.unsubscribe(id_)
        client.subscribe(id_, "n = 2")
    for id_ in IDS[4:]:
        write_elsewhere(job, id_, "n = 1", -MINUTE)
        client.unsubscribe(id_)
        write_elsewhere(job, id_, "n = 2", -MINUTE)
    job.start()
    job.catch_up(at_once=3)
    wanted = dict.fromkeys(IDS, "n = 2")
    assert job.filters() == wanted
    assert client.replace(wanted).unchanged == len(IDS)
    job.lose_state()
    job.start()
    job.rebuild()
    assert job.filters() == wanted


def test_a_fixed_partitioner_gets_one_tombstone(job):
    strict = replace(job.settings.subscriptions, partitioner="murmur2")
    with tocsin.Client(settings=replace(job.settings, subscriptions=strict)) as client:
        receipt = client.unsubscribe("s")
    assert [part for part in (0, 1) if job.records(job.source, part)] == [partition_of(b"s", "murmur2", 2)]
    assert receipt == tocsin.Receipt(job.source, partition_of(b"s", "murmur2", 2), 0)


def test_a_removal_writes_one_entry_however_many_partitions_there_are(broker, tmp_path):
    job = Indexing(broker.bootstrap_servers, tmp_path, partitions=12)
    job.start()
    with ExitStack() as stack, tocsin.Client(settings=job.settings) as client:
        stack.callback(job.stop)
        client.subscribe_many(dict.fromkeys(IDS, "n = 1"))
        job.catch_up()
        before = job.ends.of_all_records(job.state_topic)[0]
        for id_ in IDS:
            client.unsubscribe(id_)
        job.catch_up()
    written = [one.key().decode(errors="replace") for one in job.records(job.state_topic, 0, before)]
    assert [id_ for id_ in sorted(written) if id_ in IDS] == IDS
    assert job.filters() == {}
    assert [(entry.can_expire, len(entry.read)) for entry in entries(job).values()] == [(True, 12)] * len(IDS)
