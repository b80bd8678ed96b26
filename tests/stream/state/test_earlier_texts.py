"""What release 0.10.0 has accepted keeps its meaning and its alert state, although its texts now read differently."""

import json
import shutil
import warnings
from datetime import timedelta

import msgspec
import pytest

from tests.support.stream.earlier_texts import FOLDER, FROM_JAVA, MILLIS, NOON, OVERLOAD, RECORDS
from tests.support.stream.indexing import follower_of, instances
from tocsin import Client, Matcher
from tocsin.index.tools.live import live_addresses, open_version, read_subscriptions
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.stream.apps.rules import plan
from tocsin.stream.records.entries import decode_entry
from tocsin.testing import MemoryClient

pytestmark = pytest.mark.filterwarnings("ignore::tocsin.AmbiguousQueryWarning")

WRITTEN = RECORDS | FROM_JAVA
EXPORT = (FOLDER / "export.jsonl").read_text().splitlines()
WITH_RUNS = sorted(id_ for id_, record in RECORDS.items() if "alert" in record)
LATER = NOON + timedelta(seconds=30)


def stored(index):
    snapshot = open_version(index)
    return {one.id: one for one in read_subscriptions(snapshot, live_addresses(snapshot))}


ACCEPTED = stored(FOLDER / "matcher")


@pytest.fixture
def matcher(tmp_path):
    return Matcher.load(shutil.copytree(FOLDER / "matcher", tmp_path / "matcher"))


def assert_earlier_meaning(matcher):
    """The runs are open. A line break keeps an event out of ``app.*`` and ``.*calm.*``, as it did."""
    event = OVERLOAD | {"load": 5, "log": "app timeout, calm\n"}
    assert "dot" not in [one.id for one in matcher.match(event)]
    assert [(one.id, one.status) for one in matcher.notify([event], [LATER])[0]] == [("scope-flag", "resolved")]


def test_a_saved_matcher_keeps_its_meaning_and_its_runs(matcher):
    assert sorted(one.id for one in matcher.firing()) == WITH_RUNS
    assert_earlier_meaning(matcher)


def test_an_export_can_be_written_back(matcher, tmp_path):
    matcher.add_many(EXPORT)
    matcher.save(tmp_path / "again")
    assert stored(tmp_path / "again") == ACCEPTED
    assert_earlier_meaning(matcher)


def test_a_listing_can_be_written_back_and_edited(matcher):
    listed = matcher.subscriptions()
    matcher.add_many(listed)
    assert matcher.subscriptions() == listed
    matcher.add_many(msgspec.structs.replace(one, priority=1) for one in listed if one.id in RECORDS)
    assert_earlier_meaning(matcher)


def test_an_export_carries_everything_over_to_a_new_matcher_and_a_new_job(matcher):
    new = Matcher()
    new.add_many(EXPORT)
    with MemoryClient() as client:
        client.replace(EXPORT)
        assert new.subscriptions() == list(client.subscriptions()) == matcher.subscriptions()
    new.notify([OVERLOAD], [NOON])
    assert_earlier_meaning(new)


def test_the_original_texts_are_read_anew_and_keep_their_runs(matcher):
    with warnings.catch_warnings(record=True, action="always") as issued:
        matcher.add_many({id_: record for id_, record in WRITTEN.items() if id_ != "scope-no-flag"})
        matcher.firing()  # a scope with (?-s) needs the present digest, which any use gives the state
        matcher.add_many(WRITTEN)
    assert any("'kql'" in str(one.message) for one in issued)
    assert len(matcher) == len(WRITTEN)
    assert [one.id for one in matcher.notify([OVERLOAD], [LATER])[0]] == ["dot"]
    calm = OVERLOAD | {"load": 5, "log": "app\ncalm"}
    resolved = [one.id for one in matcher.notify([calm], [LATER])[0] if one.status == "resolved" and not one.reason]
    assert sorted(resolved) == [id_ for id_ in WITH_RUNS if id_ != "scope-no-flag"]
    assert [one.id for one in matcher.firing()] == ["scope-no-flag"]


def test_a_plan_of_the_original_rules_announces_no_reset(matcher):
    before = matcher.subscriptions()
    matcher.add_many(WRITTEN)
    changes = list(map(plan._compare, before, matcher.subscriptions(), strict=True))
    assert any("scope" in change.fields for change in changes)
    assert not any(change.resets_state for change in changes)


@pytest.mark.parametrize("is_omitted", [False, True])
def test_a_job_keeps_them_through_a_rebuild_on_a_standby_and_in_edits(broker, tmp_path, is_omitted):
    entries = json.loads((FOLDER / "entries.json").read_text())
    entries = {id_.encode(): decode_entry(bytes.fromhex(entry)) for id_, entry in entries.items()}
    if is_omitted:  # too large for the state topic, so the original is read again
        entries = {id_: msgspec.structs.replace(one, record=None, omitted=True) for id_, one in entries.items()}
    with instances(broker.bootstrap_servers, tmp_path) as (job, standby), Client(settings=job.settings) as client:
        for id_, record in WRITTEN.items():
            job.producer.produce(job.source, json.dumps(record), id_, partition=0, timestamp=MILLIS)
        assert job.producer.flush(30) == 0
        job.catch_up()  # it reads them anew, so the entries of that release must take their place
        job.prepared.state._changelog.put(entries.items())
        job.prepared.state._changelog.commit()
        letters = job.dead_letters()
        assert [id_ for id_, _ in letters] == ["case", "kql", "scope-mistake", "until-mistake", "zero"]

        job.rebuild()
        assert stored(job.index) == ACCEPTED
        with follower_of(standby) as follower:
            follower.step()
        assert stored(standby.index) == ACCEPTED

        for change in (client.pause, client.resume):
            for id_ in ("kql", "scope-mistake", "until-mistake"):
                change(id_)
            job.catch_up()
        assert stored(job.index) == ACCEPTED
        client.replace(EXPORT)
        job.catch_up()
        assert stored(job.index) == ACCEPTED

        assert client.replace(WRITTEN).removed == 0
        job.catch_up()
        read_anew = {id_: decode_subscription(id_, json.dumps(record).encode()) for id_, record in WRITTEN.items()}
        assert stored(job.index) == read_anew
        assert job.dead_letters() == letters
