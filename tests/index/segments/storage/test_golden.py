"""Golden directories of every format can be read and extended, and the current code writes the latest format."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import msgspec
import pytest

from tests.support.index.golden import (
    ANSWERS,
    BATCH,
    DATA,
    DUPLICATES,
    OWNER,
    PREFIX,
    SIDE_PREFIX,
    SOURCE,
    events,
    final,
    pinned,
    write,
)
from tests.support.local import local
from tocsin import Matcher
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.events.event_block import EventBlock
from tocsin.index.search.reader import IndexReader, Snapshot
from tocsin.index.segments import statistics_store
from tocsin.index.segments.manifest import latest, read_manifest, versions
from tocsin.index.segments.pins import pin_latest
from tocsin.index.segments.segment import WORD_RULES, Segment
from tocsin.index.segments.storage.array_file import FORMAT
from tocsin.index.segments.storage.directory import IndexDirectory
from tocsin.index.tools.inspection import find_damage, find_violations
from tocsin.index.updates.rebuilds.compaction import stats_of
from tocsin.index.updates.rebuilds.merge import merge
from tocsin.index.updates.rebuilds.merge_policy import plan_forced_merge
from tocsin.index.updates.writer import IndexWriter

pytestmark = pytest.mark.core

FORMATS = sorted(int(path.name.removeprefix(PREFIX)) for path in DATA.glob(f"{PREFIX}*"))

Answers = list[list[tuple[str, int]]]


@pytest.fixture(params=FORMATS)
def layout(request: pytest.FixtureRequest, tmp_path: Path) -> IndexDirectory:
    shutil.copytree(DATA / f"{PREFIX}{request.param}", tmp_path / "index")
    return IndexDirectory.of(tmp_path / "index")


def matched(snapshot: Snapshot) -> Answers:
    block = events()
    found = snapshot.match(EventBlock.from_events(block))
    rows: Answers = [[] for _ in block]
    for event, id_, score in zip(found.event.tolist(), snapshot.ids(found), found.score.tolist(), strict=True):
        rows[event].append((id_.decode(), score))
    return rows


def recorded_answers(layout: IndexDirectory, of: str) -> Answers:
    return msgspec.json.decode(local(layout.root / ANSWERS).read_bytes(), type=dict[str, Answers])[of]


def test_there_is_a_directory_of_each_format() -> None:
    assert list(range(1, FORMAT + 1)) == FORMATS, "make golden writes the one that is missing"


def test_the_latest_version_gives_the_recorded_matches(layout: IndexDirectory) -> None:
    snapshot = IndexReader(layout, [BlockEngine()]).at(latest(layout).version)
    assert matched(snapshot) == recorded_answers(layout, "latest")
    expected = final(latest(layout).format)
    for subscription in expected:
        assert repr(snapshot.get(subscription.id)) == repr(subscription)
    assert snapshot.stats.subscriptions == len(expected)
    assert (latest(layout).source, latest(layout).absorbed) == (SOURCE, {0: 28})


def test_the_pinned_version_gives_the_recorded_matches(layout: IndexDirectory) -> None:
    version = pin_latest(layout, OWNER, BATCH, latest(layout).version)
    assert version == 1
    snapshot = IndexReader(layout, [BlockEngine()]).at(version)
    assert matched(snapshot) == recorded_answers(layout, "pinned")
    assert snapshot.stats.subscriptions == len(pinned(read_manifest(layout, version).format))


def test_the_files_are_intact_and_the_invariants_hold(layout: IndexDirectory) -> None:
    assert list(find_damage(layout, versions(layout))) == []
    for version in versions(layout):
        assert list(find_violations(layout, read_manifest(layout, version))) == []


def test_the_statistics_are_readable(layout: IndexDirectory) -> None:
    assert statistics_store.read_total(layout).seen == len(events()) + 2
    (kept,) = [s for e in latest(layout).segments if (s := Segment.open(layout, e.segment.name).statistics)]
    assert kept.seen == len(events())


def test_a_deletion_keeps_the_files_and_the_earlier_deletions(layout: IndexDirectory) -> None:
    before = latest(layout)
    snapshot = IndexReader(layout, [BlockEngine()]).at(IndexWriter(layout, SOURCE).publish([], ["false"], {0: 29}))
    assert [(e.segment, e.dead) for e in latest(layout).segments] == [(e.segment, e.dead) for e in before.segments]
    assert latest(layout).format == FORMAT
    assert snapshot.get("false") is None
    assert matched(snapshot) == recorded_answers(layout, "latest")


def test_the_directory_accepts_updates_and_merges(layout: IndexDirectory) -> None:
    IndexWriter(layout, SOURCE).publish([], ["always"], {0: 29})
    for plan in plan_forced_merge(stats_of(latest(layout).segments), rewrite=True):
        assert merge(layout, plan, BlockEngine()) is not None
    snapshot = IndexReader(layout, [BlockEngine()]).at(latest(layout).version)
    assert [len(live.dead) for live in snapshot.segments] == [0] * (1 + (snapshot.with_policies is not None))
    got = {id_ for row in matched(snapshot) for id_, _ in row}
    wanted = {id_ for row in recorded_answers(layout, "latest") for id_, _ in row}
    assert wanted - {"always"} <= got
    assert "always" not in got


@pytest.mark.parametrize("format_", range(6, FORMAT + 1))
def test_saved_side_indexes_are_readable(format_: int) -> None:
    matcher = Matcher.open(DATA / f"{SIDE_PREFIX}{format_}")
    assert len(matcher._snapshot().segments) == 1
    records = [
        {"a": {"x": 1, "b": 2}},
        {"a": [{"x": 1, "b": [0, 3]}, {}], "p": [2, 1]},
        {"a": [{"x": 1}, {"b": 3}], "c": None},
        {"a": 2},
    ]
    assert [[match.id for match in found] for found in matcher.match_many(records)] == [
        ["at-least", "element"],
        ["at-least", "element", "geo", "other"],
        ["at-least", "other"],
        [],
    ]


def shapes(layout: IndexDirectory) -> dict[str, object]:
    """Return the schema of a directory: the name, dtype and rank of each array, and the JSON fields."""
    found: dict[str, object] = {}
    for version in versions(layout):
        manifest = msgspec.json.decode(local(layout.manifest(version)).read_bytes())
        found[f"manifest {version}"] = sorted(manifest["content"])
        found[f"entries of version {version}"] = [sorted(entry) for entry in manifest["content"]["segments"]]
        for place, entry in enumerate(read_manifest(layout, version).segments):
            file = Segment.open(layout, entry.segment.name).file
            arrays = {name: (array.dtype.str, array.ndim) for name, array in file.arrays.items()}
            notes = {**file.notes, WORD_RULES: "any", "compiler": "any"}  # both change without a new format
            found[f"segment {place} of version {version}"] = (arrays, notes)
    for path in sorted(local(layout.pins).glob("*/*")):
        content = msgspec.json.decode(path.read_bytes())["content"]
        content.pop("token", None)  # optional in every format, and absent from older pins
        found[str(path.relative_to(local(layout.root)))] = content
    kinds = {path.suffix for path in local(layout.root).rglob("*") if path.is_file()}
    return found | {"kinds": sorted(kinds)}


def test_the_current_code_writes_the_latest_golden_format(tmp_path: Path) -> None:
    """If this fails, increment FORMAT and keep the earlier formats readable."""
    write(tmp_path / "index")
    golden = IndexDirectory.of(DATA / f"{PREFIX}{FORMAT}")
    assert shapes(IndexDirectory.of(tmp_path / "index")) == shapes(golden)


def test_every_kind_of_file_is_there() -> None:
    layout = IndexDirectory.of(DATA / f"{PREFIX}{FORMAT}")
    kinds = {path.suffix for path in local(layout.root).rglob("*") if path.is_file()}
    assert kinds >= {".seg", ".dead", ".json", ".pin", ".seen", ".stats"}
    assert len({(bool(entry.dead), bool(entry.recent)) for entry in latest(layout).segments}) == 4
    segments = [Segment.open(layout, entry.segment.name).file.arrays for entry in read_manifest(layout, 1).segments]
    assert [len(arrays["engine/owner_list"]) for arrays in segments] == [len(DUPLICATES)]
    assert all(os.access(path, os.R_OK) for path in local(layout.root).rglob("*"))
