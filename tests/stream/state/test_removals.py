"""A removal resets an alert state once, however its records are read, and nothing else resets it."""

import json
import random
from collections import Counter
from contextlib import closing, suppress
from types import SimpleNamespace

import msgspec
import pyarrow as pa
import pytest

from tests.support.seeds import seeds
from tests.support.stream.bare_handlers import NO_MAINTENANCE, NO_RECONCILER
from tests.support.stream.worker_records import RECORDS, absorb_task
from tocsin.index.alerts.changes import ChangeTracker
from tocsin.index.alerts.definitions import Definition, keeps_state, was_removed
from tocsin.index.engines.registry import engine_named
from tocsin.index.segments.manifest import read_manifest
from tocsin.index.segments.segment_cache import SegmentCache
from tocsin.index.updates.rebuilds.compaction import stats_of
from tocsin.index.updates.rebuilds.merge import merge
from tocsin.index.updates.rebuilds.merge_policy import plan_forced_merge
from tocsin.index.updates.writer import IndexWriter
from tocsin.stream.base.common.offsets import at_least, covers
from tocsin.stream.records.entries import UNTIMED_HEADER, Entry, decode_entry, encode_entry
from tocsin.stream.records.record_headers import COLUMN_TYPE
from tocsin.stream.state import changelog
from tocsin.stream.state.barrier import Barrier
from tocsin.stream.state.entry_reader import EntryReader
from tocsin.stream.state.store import StateStore
from tocsin.stream.state.subscription_state import SubscriptionState
from tocsin.stream.state.summary import POSITION_KEY
from tocsin.stream.tasks.transaction_parts import rows_of
from tocsin.stream.workers.indexer import index_records

PARTITIONS = range(3)
SCHEMA = RECORDS.append(pa.field("headers", COLUMN_TYPE))


class Crash(Exception):
    pass


class Job:
    """The subscriptions' way from their topic to the alert log. The topics are lists and dicts.

    ``logged`` has the log's definitions, and ``resets`` counts how often each id has lost its alert state.
    """

    state_record_bytes = 10**6

    def __init__(self, folder):
        self.folder, self.indexes = folder, 0
        self.topic, self.state_topic, self.committed = [[] for _ in PARTITIONS], {}, {}
        self.clock, self.skews = 1_000, [0 for _ in PARTITIONS]
        self.logged, self.resets = {}, Counter()
        self.notes_tombstones = True
        self.commits_left = None
        self.state = None
        self.start()

    def write(self, id_, value, partition, headers=()):
        self.clock += 1
        own = self.topic[partition]
        record = id_, value, partition, len(own), self.clock + self.skews[partition], list(headers)
        own.append(dict(zip(SCHEMA.names, record, strict=True)))

    def subscribe(self, id_, partition, life=0, has_policy=True):
        policy = {"alert": {"cooldown": "forever"}} if has_policy else {}
        self.write(id_, json.dumps({"filter": "x = 1", "labels": {"life": str(life)}} | policy).encode(), partition)

    def unsubscribe(self, id_, partitions=PARTITIONS):
        for partition in partitions:
            self.write(id_, None, partition, [(UNTIMED_HEADER, b"")])

    def commit_rows(self, rows):
        if self.commits_left is not None:
            if not self.commits_left:
                raise Crash
            self.commits_left -= 1
        for _, key, value in rows_of(rows.combine_chunks().to_batches()[0]) if isinstance(rows, pa.Table) else rows:
            if key:  # dead letters have none
                self.state_topic[key] = value
        return Counter()

    def start(self, rebuilds=False):
        """Begin a run that knows only the state topic, as on another host."""
        self.close()
        self.indexes += rebuilds
        self.task = absorb_task(self.folder / str(self.indexes))
        self.writer, store = IndexWriter(self.task.index), StateStore(None)
        with store.transaction():
            if self.state_topic:
                store.restore([as_message(*record) for record in self.state_topic.items()])
        others = NO_MAINTENANCE, Barrier(), print, NO_RECONCILER, EntryReader(None, None)
        self.state = SubscriptionState(store, changelog.Changelog(self), self.writer, *others)
        self.tracker, self.initial_end, self.versions = ChangeTracker(), self.end(), []

    def end(self):
        return dict(enumerate(map(len, self.topic)))

    def index(self, limits=(99, 99, 99), order=PARTITIONS):
        """Run a micro-batch that reads at most ``limits[p]`` records of partition p."""
        begin = {p: self.writer.latest().absorbed.get(p, 0) for p in PARTITIONS}
        end = {p: min(last, begin[p] + limits[p]) for p, last in self.end().items()}
        task = msgspec.structs.replace(self.task, committed=self.committed, notes_tombstones=self.notes_tombstones)
        inputs = (pa.Table.from_pylist(self.topic[p][begin[p] : end[p]], SCHEMA).to_batches() for p in order)
        version, *_ = self.state.apply(task, [row for own in inputs for row in index_records(task, iter(own))], end)
        self.committed = at_least(end, self.committed)
        if covers(end, self.initial_end):  # no event is matched before
            self.versions.append(version)
        return end == self.end()

    def merge(self):
        for plan in plan_forced_merge(stats_of(self.writer.latest().segments), rewrite=True):
            assert merge(self.task.index, plan, engine_named(self.task.engine), print)

    def compare(self, place=-1):
        """Log a version that is not older than the last one."""
        manifest, self.versions = read_manifest(self.writer.layout, self.versions[place]), self.versions[place:]
        cache, marks = SegmentCache(self.writer.layout, whole=True), self.state.removal_marks
        entries = [entry for entry in manifest.segments if entry.segment.alerts and entry.alive]
        segments = [(cache.get(entry), cache.read_deletions(entry)) for entry in entries]
        marked, known = marks.advance(manifest.absorbed), SimpleNamespace(ids=self.logged.keys, get=self.logged.get)
        changed, removed = self.tracker.compare(segments, known, marks.current, marked)
        self.resets.update(id_ for id_ in removed if self.logged.pop(id_, None))
        self.resets.update(new.id for new in changed if not keeps_state(self.logged.get(new.id, new), new))
        self.logged |= {new.id: new for new in changed}

    def settle(self):
        """Catch up, and return the resets since the last call."""
        while not self.index():
            pass
        self.compare()
        resets, self.resets = self.resets, Counter()
        return resets

    def close(self):
        if self.state is not None:
            self.state.close()


def as_message(key, value):
    return SimpleNamespace(key=lambda: key, value=lambda: value, timestamp=lambda: (1, 0), topic=lambda: "state")


@pytest.fixture
def job(tmp_path):
    with closing(Job(tmp_path)) as job:
        yield job


def read_at_random(job, draw, check):
    """Index in random steps, between crashes, rebuilds, merges and comparisons. ``check`` follows each comparison."""
    is_done = False
    while not is_done:
        job.commits_left = draw.randrange(6) if draw.random() < 0.15 else None
        limits = [draw.choice([0, 1, 2, 5, 99]) for _ in PARTITIONS]
        has_crashed = True
        with suppress(Crash):
            is_done = job.index(limits, draw.sample(PARTITIONS, len(PARTITIONS)))
            has_crashed = False
        job.commits_left = None
        if has_crashed or draw.random() < 0.1:
            job.start(rebuilds=draw.random() < 0.4)
        if draw.random() < 0.1:
            job.merge()
        if job.versions and draw.random() < 0.7:
            job.compare(draw.randrange(len(job.versions)))
            check()


@pytest.mark.core
@pytest.mark.parametrize("seed", seeds(2, 40))
def test_an_id_that_stays_in_its_partition_resets_with_its_first_new_version_whatever_the_clocks(
    job, seed, monkeypatch
):
    monkeypatch.setattr(changelog, "TRANSACTION_BYTES", 1)  # a crash can follow any entry
    draw, homes = random.Random(seed), {b"s%d" % number: number % 3 for number in range(6)}
    lives, seen = Counter(), {}

    def check():
        for id_ in homes:
            life = json.loads(job.logged[id_].labels)["life"] if id_ in job.logged else None
            assert job.resets.pop(id_, 0) == (seen.get(id_) not in (None, life)), id_
            seen[id_] = life

    for _ in range(8):
        job.skews = [draw.randrange(-50, 50) for _ in PARTITIONS]
        for id_ in draw.choices(list(homes), k=8):
            if draw.random() < 0.5:
                job.unsubscribe(id_, draw.sample(PARTITIONS, len(PARTITIONS)))
                lives[id_] += 1
                if draw.random() < 0.2:
                    job.subscribe(id_, homes[id_], has_policy=False)
            if draw.random() < 0.15:
                job.write(id_, b"{", homes[id_])
            job.subscribe(id_, homes[id_], lives[id_])
        read_at_random(job, draw, check)
        job.index()
        job.compare()
        check()


@pytest.mark.core
@pytest.mark.parametrize("seed", seeds(2, 40))
def test_an_id_that_moves_between_partitions_resets_once_for_a_removal(job, seed, monkeypatch):
    monkeypatch.setattr(changelog, "TRANSACTION_BYTES", 1)
    draw, used = random.Random(seed), {b"s%d" % number: set() for number in range(8)}

    def subscribe(id_):
        job.subscribe(id_, partition := draw.choice(PARTITIONS))
        used[id_].add(partition)

    removals = [
        lambda id_: job.unsubscribe(id_, draw.sample(PARTITIONS, len(PARTITIONS))),
        lambda id_: job.unsubscribe(id_, sorted(used[id_])),  # as a replacement does
        lambda id_: job.write(id_, None, draw.choice(PARTITIONS)),  # as another producer does
    ]
    for id_ in used:
        subscribe(id_)
    assert not job.settle()
    for _ in range(8):
        removed = draw.sample(list(used), 4)
        for id_ in used:
            if id_ in removed:
                draw.choice(removals)(id_)
            for _ in range(draw.randint(id_ in removed, 2)):
                subscribe(id_)
        read_at_random(job, draw, lambda: None)
        assert job.settle() == Counter(removed)
        assert job.logged.keys() == used.keys()


def test_many_ids_keep_their_marks_through_imports_in_columns(job):
    ids = [b"s%d" % number for number in range(600)]

    def load():
        for id_ in ids:
            job.subscribe(id_, 0)
        job.index((9_999, 0, 0))
        return job.settle()

    assert not load()
    for id_ in ids[::2]:
        job.unsubscribe(id_, [0])
    assert load() == Counter(ids[::2])
    job.start()
    assert not load()
    assert [bool(job.logged[id_].removal) for id_ in ids] == [True, False] * 300


def test_a_replay_after_a_crash_before_the_position_changes_no_entry(job, monkeypatch):
    monkeypatch.setattr(changelog, "TRANSACTION_BYTES", 1)
    job.subscribe(b"a", 0)
    job.settle()
    job.unsubscribe(b"a", [0])
    job.subscribe(b"a", 0)
    job.commits_left = 1
    with pytest.raises(Crash):
        job.index()
    job.commits_left = None
    recorded = job.state_topic[b"a"]
    job.start()
    assert (job.settle(), job.state_topic[b"a"]) == ({b"a": 1}, recorded)


def test_tombstones_that_an_earlier_release_has_read_reset_nothing(job):
    job.notes_tombstones = False
    for partition in (0, 0, 1):
        job.unsubscribe(b"a")
        job.subscribe(b"a", partition)
    job.settle()
    assert not any(b"removal" in value for value in job.state_topic.values())
    job.notes_tombstones = True
    for lost in ("nothing", "index", "offsets", "state"):
        job.committed = {} if lost == "offsets" else job.committed
        job.state_topic = {} if lost == "state" else job.state_topic
        job.start(rebuilds=lost != "nothing")
        job.subscribe(b"a", 1)
        job.index((9, 0, 9))
        assert not job.settle(), lost
    job.unsubscribe(b"a")
    job.subscribe(b"a", 1)
    assert job.settle() == {b"a": 1}


def test_a_job_that_has_lost_its_marks_resets_only_for_new_removals(job):
    for id_ in (b"kept", b"removed") * 2:
        job.unsubscribe(id_)
        job.subscribe(id_, 0)
        job.settle()
    job.unsubscribe(b"removed")
    job.subscribe(b"removed", 0)
    job.state_topic = {}
    job.start(rebuilds=True)
    assert job.settle() == {b"removed": 1}


def test_a_rebuild_ignores_the_records_of_an_entry_that_has_expired(job):
    job.subscribe(b"a", 0)
    job.unsubscribe(b"a")
    job.settle()
    del job.state_topic[b"a"]
    job.start()
    job.subscribe(b"a", 1)
    job.settle()
    job.committed = {}
    job.start(rebuilds=True)
    assert not job.settle()


def test_a_tombstone_that_removes_only_an_outdated_record_resets_nothing(job):
    job.subscribe(b"a", 0)
    job.subscribe(b"a", 1)
    job.settle()
    job.unsubscribe(b"a", [0])
    assert not job.settle()
    job.subscribe(b"a", 1)
    assert not job.settle()


def test_only_live_subscriptions_with_policies_have_a_mark_in_memory(job):
    for id_ in (b"policy", b"plain", b"gone"):
        job.unsubscribe(id_)
        job.subscribe(id_, 0, has_policy=id_ != b"plain")
    job.settle()
    job.unsubscribe(b"gone")
    job.settle()
    assert list(job.state.removal_marks.current) == [b"policy"]
    job.start()
    assert list(job.state.removal_marks.current) == [b"policy"]
    assert not any(decode_entry(value).tombstone for key, value in job.state_topic.items() if key != POSITION_KEY)


def test_the_stored_forms_of_release_0_10_0_have_no_mark_and_the_present_ones_are_stable():
    fields = b"\xa4read\x81\x02\x07\xa9partition\x02\xa6offset\x07\xa9timestamp\x09\xa6record\xc4\x02{}\xa6digest\x05"
    entry = Entry({2: 7}, 2, 7, 9, b"{}", digest=5)
    for stored, removal in ((b"\x86" + fields, 0), (b"\x87" + fields + b"\xa7removal\x09", 9)):
        assert decode_entry(stored) == msgspec.structs.replace(entry, removal=removal)
        assert encode_entry(decode_entry(stored)) == stored

    fields = b"\xc4\x01a\xc4\x02{}\xc4\x00\xc4\x00\xc0\xc0\xc2\xc4\x00\xc4\x00"
    old, new = (msgspec.msgpack.decode(one, type=Definition) for one in (b"\x99" + fields, b"\x9a" + fields + b"\x09"))
    assert (old, new) == (Definition(b"a", b"{}"), Definition(b"a", b"{}", removal=9))
    assert [was_removed(*pair) for pair in ((old, new), (new, new), (new, old))] == [True, False, False]
