"""An event outside a subscription's scope does not exist for it."""

import json
import pickle
import random
import warnings
from datetime import UTC, datetime, timedelta

import msgspec
import pandas as pd
import pyarrow as pa
import pytest

import tocsin
from tests.support.alert_workload import random_event, random_filter, random_policy
from tests.support.index.golden import DATA, SAVED_PREFIX
from tocsin import Matcher, ValidationError
from tocsin.index.segments.record_metadata import metadata_note
from tocsin.index.segments.stored_subscriptions import StoredSubscriptions
from tocsin.index.segments.word_usage import has_changed_meaning, uses_stems
from tocsin.index.updates.tail import costs
from tocsin.schemas.codecs.json_codec import decode_subscription, encode_subscription

A, B = "tenant = 'a'", "tenant = 'b'"
START = datetime(2026, 3, 1, tzinfo=UTC)
RUN = {"per": "host", "on_change": True, "resolved": True}


@pytest.fixture(params=["indexed", "tail"])
def matcher(request, monkeypatch):
    """A matcher that indexes every change, or one that leaves them to the oracle."""
    monkeypatch.setattr(costs, "BUILD_SECONDS", 0 if request.param == "indexed" else 1e9)
    return Matcher()


def record(**fields):
    return decode_subscription("s", json.dumps(fields).encode())


def statuses(matcher, *events):
    results = matcher.notify([{"host": "h", "tenant": tenant, "x": x} for tenant, x in events], [START] * len(events))
    return "".join(result[0].status[0].upper() if result else "-" for result in results)


@pytest.mark.parametrize(
    "fields",
    [
        {"filter": "x = 1 or x > 0"},
        {"filter": "true", "priority": 2},
        {"filter": "not y exists"},
        {"filter": f"{B} or x = 1"},
        {"filter": "text has all ('storm', 'delay') and x = 2", "mode": "relaxed"},
        {"filter": "x = 1^3 and y = 2", "mode": "threshold", "threshold": 0.75},
        {"event_pattern": {"$or": [{"x": [1]}, {"y": [2]}]}},
        {"bool_query": {"bool": {"should": [{"term": {"x": 1}}]}}},
    ],
)
def test_only_events_in_the_scope_match_and_it_adds_nothing_to_the_score(matcher, fields):
    matcher.add_many({"plain": fields, "scoped": fields | {"scope": f"{A}^5"}})
    event = {"x": 1, "text": "storm delay", "$weights": {"tenant": 3}}
    plain, scoped = matcher.match(event | {"tenant": "a"})
    assert (scoped.id, scoped.score) == ("scoped", plain.score)
    for outside in (event | {"tenant": "b"}, event):
        assert [match.id for match in matcher.match(outside)] == ["plain"]


def test_the_scope_alone_is_no_partial_match(matcher):
    matcher.add("s", "x = 1", mode="relaxed", scope=A)
    assert matcher.match({"tenant": "a", "x": 2}) == []


@pytest.mark.parametrize("until", [None, "x = 0"])
def test_an_event_outside_the_scope_ends_no_run(matcher, until):
    matcher.add("s", "x = 1", scope=A, alert=RUN | {"until": until})
    matcher.add("other", "x = 7", alert=RUN)  # makes every event of the key reach the state
    assert statuses(matcher, ("b", 1), ("a", 1), ("b", 0), ("a", 1), ("a", 0), ("a", 1)) == "-F--RF"


def test_an_event_outside_the_scope_breaks_no_silence(matcher):
    matcher.add("s", "true", scope=A, alert={"silence": "10m"})
    matcher.notify([{"tenant": "a"}, {"tenant": "b"}], [START, START + timedelta(minutes=9)])
    assert [alert.status for alert in matcher.advance(START + timedelta(minutes=10))] == ["silent"]


@pytest.mark.parametrize("seed", range(2))
def test_a_policy_behaves_as_if_only_the_events_in_its_scope_were_sent(seed):
    rng, scoped, plain = random.Random(seed), Matcher(), Matcher()
    given = {f"s{n}": {"filter": random_filter(rng), "alert": random_policy(rng)} for n in range(120)}
    events = [(random_event(rng), START + timedelta(minutes=n // 4 - rng.choice([0, 0, 0, 5]))) for n in range(300)]
    events[0][0]["tenant"] = "a"  # the first time that is given starts the wait for expected keys
    with warnings.catch_warnings(action="ignore"):
        scoped.add_many({id_: fields | {"scope": A} for id_, fields in given.items()})
        plain.add_many(given)
        found = scoped.notify(*zip(*events, strict=True))
        wanted = plain.notify(*zip(*(pair for pair in events if pair[0]["tenant"] == "a"), strict=True))
    assert list(filter(None, found)) == list(filter(None, wanted)) != []
    end = START + timedelta(hours=2)
    assert sorted(map(repr, scoped.advance(end))) == sorted(map(repr, plain.advance(end)))
    counts, wanted_counts = (one._alerts.state.all_statistics()[1] for one in (scoped, plain))
    assert counts.tolist() == wanted_counts.tolist()
    assert counts[:, -3:].any(axis=0).all(), "some events were late or ignored, and some runs lapsed"


@pytest.mark.parametrize(
    ("scopes", "expected"),
    [
        (["tenant='a'"], "-"),
        ([f"{A} or {B}"], "F"),
        ([None], "F"),
        ([B, A], "F"),
    ],
)
def test_changing_the_scope_resets_the_state_even_if_it_is_changed_back(matcher, scopes, expected):
    fields = {"alert": {"cooldown": "1h"}}
    matcher.add("s", "x = 1", scope=A, **fields)
    assert statuses(matcher, ("a", 1), ("a", 1)) == "F-"
    for scope in scopes:
        matcher.add("s", "x > 0", scope=scope, **fields)
    assert statuses(matcher, ("a", 1)) == expected


def test_true_and_1_are_different_scopes(matcher):
    for scope in ("tenant = 1", "tenant = true"):
        matcher.add("s", "x = 1", scope=scope, alert={"cooldown": "1h"})
        assert statuses(matcher, ([1, True], 1)) == "F"


def test_the_scope_and_the_state_survive_pausing_saving_pickling_and_listing(matcher, tmp_path):
    matcher.add("s", "x = 1", scope="tenant='a'", alert={"cooldown": "1h"})
    assert statuses(matcher, ("a", 1)) == "F"
    matcher.pause("s")
    matcher.resume("s")
    matcher.add_many(pickle.loads(pickle.dumps(matcher.subscriptions())))
    matcher.save(tmp_path)
    for copy in (matcher, Matcher.load(tmp_path), pickle.loads(pickle.dumps(matcher))):
        assert copy.get("s") == tocsin.Subscription("s", "x = 1", alert={"cooldown": "1h"}, scope=A)
        assert copy.match({"tenant": "b", "x": 1}) == []
        assert statuses(copy, ("a", 1)) == "-"


def test_a_run_that_format_9_has_saved_continues_within_its_scope():
    matcher = Matcher.open(DATA / f"{SAVED_PREFIX}9")
    results = matcher.notify([{"tenant": tenant, "j": 1, "w": 0} for tenant in "ba"], [START] * 2)
    assert [[alert.status for alert in result] for result in results] == [[], ["resolved"]]


@pytest.mark.parametrize("cell", ["", None, float("nan")])
@pytest.mark.parametrize("table", [list, pd.DataFrame, lambda rows: pa.Table.from_pandas(pd.DataFrame(rows))])
def test_an_empty_cell_in_a_column_of_scopes_is_rejected(matcher, table, cell):
    with pytest.raises(ValidationError, match="the scope of 'b' is empty; write a filter, or true for all events"):
        matcher.add_many(
            table([{"id": "a", "filter": "x = 1", "scope": A}, {"id": "b", "filter": "x = 1", "scope": cell}])
        )
    assert matcher.subscriptions() == []


def test_a_row_has_a_scope_unless_its_cell_is_true(matcher):
    matcher.add_many([{"id": "a", "filter": "x = 1", "scope": A}, {"id": "all", "filter": "x = 1", "scope": "TRUE"}])
    assert [one.scope for one in matcher.subscriptions()] == [A, None]


def test_explain_tells_that_an_event_is_outside_the_scope(matcher):
    matcher.add("s", "x = 1", scope=A)
    inside, outside = (matcher.explain("s", {"tenant": tenant, "x": 1}) for tenant in "ab")
    assert (inside.matches, inside.in_scope, inside.score) == (True, True, 1)
    assert (outside.matches, outside.in_scope, outside.score) == (False, False, None)


@pytest.mark.parametrize(
    ("scope", "code", "path"),
    [
        ("", "filter.empty", "$.scope, line 1, column 1"),
        ("x = 1) or (x > 0", "filter.syntax", "$.scope, line 1, column 6"),
        ("not " * 300 + A, "expression.too_deep", "$.scope, line 1, column 801"),
        ("a > 1^2", "weights.position", "$.scope, line 1, column 7"),
        (False, "subscription.type", "$.scope"),
        ({"tenant": "a"}, "subscription.type", "$.scope"),
    ],
    ids=range(6),
)
def test_an_invalid_scope_is_rejected_and_never_taken_for_none(scope, code, path):
    with pytest.raises(ValidationError) as rejected:
        Matcher().add("s", "x = 1", mode="relaxed", scope=scope)
    assert (rejected.value.code, rejected.value.path, rejected.value.position) == (code, path, None)


def test_a_rejected_update_says_that_the_previous_version_still_matches():
    matcher = Matcher("sopt-r")
    matcher.add("s", "x > 1")
    with pytest.raises(ValidationError, match=r"has a scope.*previous version still matches"):
        matcher.add("s", "x > 1", scope="tenant > 1")
    with pytest.raises(ValidationError) as rejected:
        matcher.add("new", "x > 1", scope="tenant > 1")
    assert "previous" not in str(rejected.value)


def test_a_deep_scope_is_stored_and_encoded():
    fields = {"filter": "x = 1", "scope": "not " * 1200 + A}
    limits = tocsin.Limits(depth=2000)
    rows = StoredSubscriptions.of([deep := decode_subscription("s", json.dumps(fields).encode(), limits)])
    for stored in (rows.subscription(0), *rows.subscriptions()):
        assert encode_subscription(stored) == encode_subscription(deep)
    assert json.loads(encode_subscription(deep))["scope"].count("not") == 1200


def test_only_a_scope_lengthens_the_stored_body():
    bodies = [StoredSubscriptions.of([record(filter="x = 1", scope=scope)]).bodies[0] for scope in (None, A)]
    assert [len(msgspec.msgpack.decode(body)) for body in bodies] == [6, 7]


def test_a_segment_knows_what_its_scopes_read():
    headers, words = (
        record(filter="x = 1", scope=scope) for scope in ("\"$headers.t\" = 'a'", "stem(t, 'english') has 'a'")
    )
    assert metadata_note(StoredSubscriptions.of([headers]).bodies)
    assert has_changed_meaning(StoredSubscriptions.of([words]), 3, False)
    assert (uses_stems(words), uses_stems(headers)) == (True, False)
