"""``explain`` says that a subscription was changed after the event, wherever it knows both times."""

import json
import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.support.stream.command_line import CommandLine
from tests.support.stream.index_commands import lines, tocsin
from tests.support.stream.indexing import Indexing
from tests.support.stream.served import served
from tocsin.stream.records.entries import write_entry
from tocsin.stream.state.change_times import read_change_time
from tocsin.stream.state.store import FILE, PACKED_AT_ONCE, StateStore

NOON = 1_773_144_000_000
BEFORE = "2026-03-10T12:00:00Z"
CHANGE = "2026-03-10T12:05:00.000000Z"


@pytest.fixture(scope="module")
def job(broker, tmp_path_factory):
    job = Indexing(broker.bootstrap_servers, tmp_path_factory.mktemp("changed"), partitions=1)
    job.start()
    for text, minutes in (("a = 1", -5), ("a = 2", 5), ("rejected = = 1", 10)):
        job.write("late-jfk", text, timestamp=NOON + minutes * 60_000)
        job.catch_up()
    CommandLine(job.bootstrap).produce(job.topics.events, [{"value": '{"a": 1}', "timestamp": NOON}])
    (job.folder / "event.json").write_text('{"a": 1}')
    yield job
    job.stop()


def explain(job, *arguments, index=None):
    return lines(tocsin(index or job.index, "explain", *arguments, str(job.folder / "event.json")))


def test_the_command_says_so_in_text_as_the_manual_shows(job):
    page = (Path(__file__).parents[3] / "docs" / "debugging.md").read_text()
    verdict, remark, *_ = explain(job, "late-jfk", "--time", BEFORE)
    assert f"```text\n{verdict}\n{remark}\n```" in page
    assert remark in explain(job, "--time", BEFORE), "a near miss lacks it"
    assert remark not in explain(job, "late-jfk", "--time", CHANGE)


def test_the_command_gives_the_change_in_json_only_if_it_knows_both_times(job, tmp_path):
    def change(*arguments, index=None):
        found = json.loads("".join(explain(job, "late-jfk", "--json", *arguments, index=index)))
        return found.get("changed_at"), found.get("changed_after_event")

    assert change("--time", BEFORE) == (CHANGE, True)
    assert change("--time", CHANGE) == (CHANGE, False)
    assert change() == (None, None)
    assert change("--time", BEFORE, "--at-version", "1") == (None, None), "that version is older than the change"
    copy = shutil.copytree(job.index, tmp_path / "copy", ignore=shutil.ignore_patterns(FILE))
    assert change("--time", BEFORE, index=copy) == (None, None)
    assert not (copy / FILE).exists()


@pytest.mark.parametrize("has_index", [True, False])
def test_the_server_says_so_beside_the_index_and_away_from_it(job, has_index, tmp_path):
    folder = job.index if has_index else tmp_path
    with served(replace(job.settings, job=replace(job.settings.job, index_dir=str(folder)))) as api:

        def change(query, **event):
            found = api("POST", f"/api/explain{query}", {"subscription": "late-jfk"} | event).body["explanation"]
            return found.get("changed_at"), found.get("changed_after_event")

        assert change("", position={"topic": job.topics.events, "partition": 0, "offset": 0}) == (CHANGE, True)
        assert change(f"?time={BEFORE}", event={"a": 1}) == (CHANGE, True)
        assert change(f"?time={CHANGE}", event={"a": 1}) == (CHANGE, False)
        assert change("", event={"a": 1}) == (None, None)


def test_the_time_of_a_packed_entry_is_known_unless_it_is_seeded_or_damaged(tmp_path):
    entries = [
        (b"%d" % n, replace(write_entry(0, n, NOON + n), record=b"{}", digest=n + 1, seeded=n == 8))
        for n in range(2 * PACKED_AT_ONCE)
    ]
    store = StateStore(tmp_path)
    with store.transaction():
        store.put(entries, 0)
    store.close()

    def read(key):
        return read_change_time(tmp_path, key, {0: len(entries)})

    assert [read(key) for key in (b"7", b"8", b"other")] == [(NOON + 7) * 1000, None, None]
    (hashes,) = tmp_path.glob("*.hashes")
    hashes.unlink()
    assert read(b"7") is None
    (tmp_path / FILE).write_bytes(b"damaged" * 1000)
    assert read(b"7") is None
    assert (tmp_path / FILE).exists()
