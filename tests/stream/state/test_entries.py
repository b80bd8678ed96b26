"""The rule for the latest write does not depend on how partitions are interleaved, or on reading records again."""

from functools import reduce

import msgspec
from hypothesis import given
from hypothesis import strategies as st

from tocsin.stream.records.entries import Entry, decode_entry, encode_entry, merge, write_entry


def write(partition, offset, timestamp):
    return msgspec.structs.replace(write_entry(partition, offset, timestamp), record=b"%d %d" % (partition, offset))


@given(st.lists(st.tuples(st.integers(0, 2), st.integers(-1, 4)), min_size=1, max_size=9), st.randoms())
def test_every_interleaving_and_every_replay_gives_the_same_entry(records, random):
    writes = [write(partition, offset, timestamp) for offset, (partition, timestamp) in enumerate(records)]
    queues = {p: iter([w for w in writes if w.partition == p]) for p in range(3)}
    interleaved = [next(queues[p]) for p in random.sample([w.partition for w in writes], len(writes))]
    result = reduce(merge, writes, Entry())
    assert reduce(merge, interleaved, Entry()) == result
    assert reduce(merge, interleaved, result) == result


@given(st.lists(st.tuples(st.integers(0, 2), st.integers(-1, 4), st.booleans()), min_size=1, max_size=9), st.randoms())
def test_an_id_can_expire_exactly_if_each_of_its_partitions_ends_in_a_tombstone(records, random):
    writes = [(write if lives else write_entry)(p, offset, time) for offset, (p, time, lives) in enumerate(records)]
    queues = {p: iter([w for w in writes if w.partition == p]) for p in range(3)}
    interleaved = [next(queues[p]) for p in random.sample([w.partition for w in writes], len(writes))]
    result = reduce(merge, interleaved, Entry())
    assert result.can_expire == (not any({p: lives for p, _, lives in records}.values()))
    assert result == reduce(merge, writes, Entry()) == reduce(merge, writes, result)
    assert not merge(result, Entry({0: len(records)})).can_expire  # compaction keeps a rejected record


def test_the_offset_decides_within_a_partition_and_the_timestamp_across_partitions():
    assert merge(write(0, 1, 900), write(0, 2, 100)).record == b"0 2"
    assert merge(write(0, 1, 900), write(1, 2, 100)).record == b"0 1"
    assert merge(write(0, 1, 900), Entry({0: 2})) == Entry({0: 2}, 0, 1, 900, b"0 1")


def test_a_timestamp_in_microseconds_or_nanoseconds_does_not_win_forever():
    now = 1_800_000_000_000
    for unit in (10**3, 10**6):
        assert merge(write(1, 0, now * unit), write(0, 0, now + 1)).record == b"0 0"


def test_the_stored_format_is_stable():
    stored = b"\x85\xa4read\x81\x02\x07\xa9partition\x02\xa6offset\x05\xa9timestamp\x09\xa6record\xc4\x02{}"
    assert decode_entry(stored) == Entry({2: 7}, 2, 5, 9, b"{}")
    assert encode_entry(decode_entry(stored)) == stored
