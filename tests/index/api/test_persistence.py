"""`Matcher.open`, `load` and `save` on saved indexes, a job's index and every released format."""

import shutil

import pytest

from tests.support.index.golden import DATA, PREFIX
from tests.support.index.sharding import write_segments
from tocsin import Limits, Matcher, TocsinError, ValidationError, set_analyser
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.segments.manifest import latest
from tocsin.index.tools import live
from tocsin.index.tools.inspection import find_violations
from tocsin.index.updates.rebuilds.garbage import collect
from tocsin.index.updates.writer import IndexWriter
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.stream.kafka.topic_identity import TopicIdentity
from tocsin.stream.state.startup.offset_checks import check_source

pytestmark = pytest.mark.core


def publish(index, ids, removed=(), shards=1):
    """Change an index as the job does."""
    records = [decode_subscription(id_, b'{"filter": "a = 1"}') for id_ in ids]
    segments = write_segments(index, BlockEngine(), shards, records)
    IndexWriter(index, "a topic", shards).publish(segments, removed, {})


def matched(matcher):
    return "".join(match.id for match in matcher.match({"a": 1}))


def contents(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def test_an_open_matcher_keeps_its_version_until_refresh(tmp_path):
    publish(tmp_path, "ab")
    matcher = Matcher.open(tmp_path)
    publish(tmp_path, "c", removed="a")
    collect(tmp_path, 0, 0)
    assert matched(matcher) == "ab"
    matcher.refresh()
    assert matched(matcher) == "bc"


def test_refresh_notices_a_rebuilt_index_with_the_same_version_number(tmp_path):
    publish(tmp_path, "a")
    matcher = Matcher.open(tmp_path)
    shutil.rmtree(tmp_path)
    publish(tmp_path, "b")
    matcher.refresh()
    assert matched(matcher) == "b"


def test_a_stored_subscription_stays_although_it_exceeds_the_limit_on_work(tmp_path):
    text, matcher = "a matches 'z{0,800}'", Matcher()
    matcher.add("kept", text)
    matcher.save(tmp_path / "first")
    loaded = Matcher.load(tmp_path / "first", limits=Limits(work=1_000))
    with pytest.raises(ValidationError, match=r"limits\.work"):
        loaded.add("new", text)
    loaded.add("other", "a = 1")
    loaded.save(tmp_path / "merged")
    opened = Matcher.open(tmp_path / "merged", limits=Limits(work=1_000))
    assert [match.id for match in opened.match({"a": "zz"})] == ["kept"]


def test_the_index_of_a_job_is_never_written(tmp_path):
    publish(tmp_path, "ab")
    before, opened, loaded = contents(tmp_path), Matcher.open(tmp_path), Matcher.load(tmp_path)
    for change in (lambda: opened.add("c", "a = 1"), lambda: opened.add_many([]), lambda: opened.remove("a")):
        with pytest.raises(TocsinError, match="read-only"):
            change()
    loaded.remove("a")
    with pytest.raises(TocsinError, match="save to another directory"):
        loaded.save(tmp_path)
    assert (matched(opened), matched(loaded), contents(tmp_path)) == ("ab", "b", before)


def test_save_rejects_the_directory_of_a_job_that_has_no_version_yet(tmp_path):
    (tmp_path / "driver.lock").touch()
    with pytest.raises(TocsinError, match="save to another directory"):
        Matcher().save(tmp_path)


def test_an_empty_saved_index_keeps_its_engine(tmp_path):
    Matcher("kindex-dnf").save(tmp_path)
    with pytest.raises(TocsinError, match="kindex-dnf"):
        Matcher.load(tmp_path).add("s", "a matches 'x.*y'")


def test_errors_of_a_saved_index_do_not_advise_removing_it(tmp_path):
    matcher = Matcher()
    matcher.add("s", "a = 1")
    matcher.save(tmp_path)
    set_analyser("whole")
    try:
        with pytest.raises(TocsinError, match=r"set_analyser\('words'\)"):
            Matcher.open(tmp_path)
    finally:
        set_analyser("words")
    (segment,) = tmp_path.glob("segments/*")
    segment.write_bytes(segment.read_bytes()[:-1])
    with pytest.raises(TocsinError, match="from a backup"):
        Matcher.open(tmp_path)


def test_a_job_rejects_a_saved_index(tmp_path):
    Matcher().save(tmp_path)
    assert len(Matcher.open(tmp_path)) == 0
    with pytest.raises(TocsinError, match=r"Matcher\.save"):
        check_source(str(tmp_path), latest(tmp_path).source, TopicIdentity("cluster", "topic", "id", 1))


def test_opening_a_directory_without_an_index_creates_nothing(tmp_path):
    with pytest.raises(TocsinError, match="there is no index"):
        Matcher.open(tmp_path / "missing")
    assert list(tmp_path.iterdir()) == []


def test_a_sharded_index_is_loaded_changed_and_saved(tmp_path):
    publish(tmp_path / "job", "abcdefghijkl", shards=3)
    matcher = Matcher.load(tmp_path / "job")
    matcher.remove("c")
    matcher.add("z", "a = 1")
    matcher.save(tmp_path / "copy")
    assert matched(Matcher.open(tmp_path / "copy")) == "abdefghijklz"
    assert list(find_violations(tmp_path / "copy", latest(tmp_path / "copy"))) == []


@pytest.mark.parametrize("golden", sorted(DATA.glob(f"{PREFIX}*")), ids=lambda path: path.name)
def test_every_index_format_is_opened_and_saved_whole(golden, tmp_path):
    snapshot = live.open_version(golden)
    ids = [record.id for record in live.read_subscriptions(snapshot, live.live_addresses(snapshot))]
    original = Matcher.open(golden)
    original.save(tmp_path)
    copy = Matcher.open(tmp_path)
    assert len(copy) == len(ids) > 0
    assert [copy.get(id_) for id_ in ids] == [original.get(id_) for id_ in ids]
