"""New ids are stored as the tasks encoded them, and known ids are merged. Both give the same bytes."""

import random
import sys
from collections import Counter
from types import SimpleNamespace

import pyarrow as pa
import pytest

from tests.support.seeds import seeds
from tests.support.stream.local_state import pack_eagerly
from tocsin.index.segments.digests import digests_of
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.stream.records.decoding import Decoding
from tocsin.stream.records.entries import Entry, encode_entry
from tocsin.stream.state import block_format
from tocsin.stream.state.changelog import Changelog
from tocsin.stream.state.resolver import Resolver
from tocsin.stream.state.store import StateStore
from tocsin.stream.tasks import rows as task_rows
from tocsin.stream.tasks.spool import SpoolPlan
from tocsin.stream.workers.indexer import IndexedPartition, IndexTask, index_records

SMALL, LARGE = (b'{"expression":{"op":"in","attribute":"a","values":["%b"]}}' % text for text in (b"x", b"x" * 300))


def test_the_state_records_of_new_replayed_contested_and_oversized_entries(tmp_path):
    task = IndexTask(str(tmp_path), "subscriptions", Decoding(), SpoolPlan(str(tmp_path), sys.maxsize))
    store = StateStore(None)

    def index(partition, records):
        rows = [
            {"key": key, "value": value, "partition": partition, "offset": offset, "millis": 1000 + partition}
            for offset, (key, value) in enumerate(records.items())
        ]
        return list(index_records(task, iter([pa.RecordBatch.from_pylist(rows)])))

    def resolve(results):
        written = []
        output = SimpleNamespace(state_record_bytes=200, commit_rows=lambda rows: written.extend(rows) or Counter())
        changelog = Changelog(output)
        resolution = Resolver(store, changelog, lambda *_: None).resolve(results)
        changelog.flush()
        assert (resolution.excluded, resolution.removed, resolution.missing) == ({0: ["both"]}, ["gone"], {})
        return {key: value for _, key, value in written}

    first = index(0, {b"new": SMALL, b"large": LARGE, b"gone": None, b"invalid": b"{", b"both": LARGE})
    results = first + index(1, {b"both": SMALL})

    def digest(id_, record):
        return digests_of([decode_subscription(id_, record)])[0]

    entries = {
        b"new": Entry({0: 0}, 0, 0, 1000, SMALL, digest=digest("new", SMALL)),
        b"large": Entry({0: 1}, 0, 1, 1000, LARGE, digest=digest("large", LARGE)),
        b"gone": Entry({0: 2}, 0, 2, 1000),
        b"invalid": Entry({0: 3}),
        b"both": Entry({0: 4, 1: 0}, 1, 0, 1001, SMALL, digest=digest("both", SMALL)),
    }
    on_topic = entries | {b"large": Entry({0: 1}, 0, 1, 1000, omitted=True, digest=digest("large", LARGE))}
    assert resolve(results) == {key: encode_entry(entry) for key, entry in on_topic.items()}
    assert resolve(results) == {}
    assert store.get(list(entries)) == entries
    store.close()


def results_of(*tasks):
    """Return the rows of tasks, each given as its number and its entries by id."""
    return [
        batch
        for number, entries in tasks
        for batch in (
            task_rows.struct_row(task_rows.Kind.SEGMENT, IndexedPartition(number, None, [])),
            task_rows.record_batch(task_rows.Kind.CHANGE, list(entries), list(map(encode_entry, entries.values()))),
        )
    ]


def resolve_in(store, results):
    written = []

    def commit_rows(part):
        written.extend(zip(*part.to_pydict().values(), strict=True) if isinstance(part, pa.Table) else part)
        return Counter()

    output = SimpleNamespace(state_record_bytes=10**6, commit_rows=commit_rows)
    changelog = Changelog(output)
    with store.transaction():
        resolution = Resolver(store, changelog, lambda *_: None).resolve(results)
    changelog.flush()
    return resolution, written


def test_a_later_write_decompresses_no_record(monkeypatch):
    def write(offset):
        return Entry({0: offset}, 0, offset, 1000, b"record %d" % offset, digest=1 + offset)

    store, texts, decompress = StateStore(None), [], block_format._decompress
    resolve_in(store, results_of((0, {b"%d" % n: write(n) for n in range(1000)})))
    monkeypatch.setattr(block_format, "_decompress", lambda given: texts.append(decompress(given)) or texts[-1])
    resolve_in(store, results_of((0, {b"7": write(1000), b"700": write(1001)})))
    assert texts
    assert not any(b"record" in text for text in texts)
    assert store.get([b"7", b"8", b"700"]) == {b"7": write(1000), b"8": write(8), b"700": write(1001)}
    store.close()


@pytest.mark.parametrize("seed", seeds(2, 12))
def test_reading_single_entries_resolves_like_reading_whole_blocks(seed, monkeypatch):
    pack_eagerly(monkeypatch)
    draw, stores = random.Random(seed), (StateStore(None), StateStore(None))

    def draw_entry(step):
        partition, offset = int(draw.random() < 0.1), max(0, 2 ** (2 * step) + draw.randrange(-3, 3))
        record = draw.choice([b"a", b"b", b"c", b"d", None])
        write = Entry({partition: offset}, partition, offset, draw.randrange(3), record, digest=5 * bool(record))
        return draw.choice([write] * 9 + [Entry(write.read)])

    for step in range(30):
        ids = [b"%d" % n for n in range(step, 3 * step + 8)]
        tasks = [(number, {id_: draw_entry(draw.randint(0, step)) for id_ in draw.sample(ids, 8)}) for number in (0, 1)]
        outcomes = []
        for store, few in zip(stores, (3, 0), strict=True):
            monkeypatch.setattr(block_format, "FEW_SLOTS", few)
            outcomes.append((resolve_in(store, results_of(*tasks)), store.get(ids), store.fingerprint))
        assert outcomes[0] == outcomes[1]
    for store in stores:
        store.close()


@pytest.mark.parametrize("seed", seeds(2, 12))
def test_columns_resolve_like_single_entries(seed, monkeypatch):
    """Most writes replace an entry in its partition. Others are replays, late, elsewhere, removals or rejected."""
    draw, stores, written = random.Random(seed), (StateStore(None), StateStore(None)), {0: {}, 1: {}}

    def draw_entry(partition, id_, step):
        if id_ in written[partition] and draw.random() < 0.2:
            return written[partition][id_]
        offset, timestamp = 100 * step + int(id_), max(0, step - draw.choice([0] * 9 + [3]))
        record = draw.choice([b"a", b"b", b"c", b"d"] * 4 + [None])
        digest = 0 if record is None else record[0] + 256 * int(id_)
        write = Entry({partition: offset}, partition, offset, timestamp, record, digest=digest)
        written[partition][id_] = draw.choice([write] * 19 + [Entry(write.read)])
        return written[partition][id_]

    replaced_in_columns, pack = 0, StateStore.pack

    def counting_pack(store, ids, values):
        nonlocal replaced_in_columns
        known = store.get(ids.to_pylist())
        is_stored, is_present = pack(store, ids, values)
        replaced_in_columns += len(known.keys() & ids.filter(is_stored).to_pylist())
        return is_stored, is_present

    monkeypatch.setattr(StateStore, "pack", counting_pack)
    for step in range(25):
        numbers, tasks = range(2 * step, 2 * step + 40), []
        for partition in (0, 1):
            ids = [b"%d" % n for n in numbers if draw.random() < (0.6 if n % 2 == partition else 0.02)]
            tasks.append((partition, {id_: draw_entry(partition, id_, step) for id_ in ids}))
        outcomes = []
        for store, least in zip(stores, (2, 10**6), strict=True):
            pack_eagerly(monkeypatch, least)
            resolution, records = resolve_in(store, results_of(*tasks))
            by_id = sorted(records, key=lambda record: record[1])
            outcomes.append((resolution, by_id, store.get([b"%d" % n for n in range(100)]), store.fingerprint))
        assert outcomes[0] == outcomes[1]
    assert replaced_in_columns > 100
    for store in stores:
        store.close()
