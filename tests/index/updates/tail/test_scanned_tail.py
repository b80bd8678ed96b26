"""A `Matcher` scans a few changes, and indexes them once that is cheaper."""

import math
import pickle
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from unittest.mock import Mock

import pyarrow as pa
import pytest

from tocsin import Matcher
from tocsin.index.api.search import RankingOptions
from tocsin.index.search import search
from tocsin.index.updates.memory import memory_index, tail_changes
from tocsin.index.updates.tail import attributes, costs, log

pytestmark = pytest.mark.core


@pytest.fixture
def matcher():
    matcher = Matcher()
    matcher.add_many({f"s{n}": {"filter": "a = 1 and b != 9", "priority": n % 2} for n in range(6)})
    assert len(matcher) == 6
    return matcher


@pytest.fixture
def builds(matcher, monkeypatch):
    """The sizes of the tails that are indexed. The clock stands still, so only predicted costs count."""
    sizes, build = [], memory_index.build_segments
    monkeypatch.setattr(log, "thread_time", lambda: 0.0)
    monkeypatch.setattr(
        memory_index, "build_segments", lambda engine, new, *more: sizes.append(len(new)) or build(engine, new, *more)
    )
    return sizes


def ids(matches):
    return [match.id for match in matches]


def test_a_few_changes_take_effect_without_a_build(matcher, builds):
    matcher.add("s2", "b = 1", priority=1, labels={"new": "yes"})
    matcher.remove("s1")
    assert ids(matcher.match({"a": 1, "b": 1}, top=3)) == ["s2", "s3", "s5"]
    assert matcher.match({"b": 1})[0].labels == {"new": "yes"}
    matcher.remove("s2")
    matcher.add("s1", "b = 2")
    assert list(map(ids, matcher.match_many([{"b": 1}, {"b": 2}]))) == [[], ["s1"]]
    assert (len(matcher), "s2" in matcher, builds) == (5, False, [])


@pytest.mark.parametrize(
    "events",
    [[{"b": 1}] * 2_000, [{"b": 2}] * costs.MAX_EVENTS + [{"b": 1}], [{"b": 1, "text": "x" * 500_000}]],
    ids=["many candidates", "many events", "large"],
)
def test_an_expensive_call_indexes_the_tail(matcher, builds, events):
    matcher.add("new", "b = 1")
    assert ids(matcher.match_many(events)[-1]) == ["new"]
    assert builds == [1]


@pytest.mark.parametrize(
    ("text", "events"),
    [
        (f"b in {tuple(range(5_000))}", [{"b": 1}] * 100),
        (f"b = 1 or text has any {tuple(f'a {n}' for n in range(500))}", [{"b": 1, "text": "a " * 20_000}]),
        ("b = 1 or text has 'storm'", [{"b": 1, "text": "a " * 25_000}]),
        ("b = 1 or words(text) = 'storm'", [{"b": 1, "text": "a " * 25_000}]),
        ("b = 1 or text has 'storm'", [{"text": "a " * 50_000}, {"b": 1}]),
        ("b = 1 or any c where (x = field(y))", [{"b": 1, "c": {"x": [*range(100)], "y": [*range(100)]}}]),
        ("b = 1 or x * y = field(y)", [{"b": 1, "x": [1, 2]}]),
    ],
    ids=[
        "long list",
        "many phrases",
        "a word in a long text",
        "a function of words",
        "a text that no kernel translates",
        "every pair of values",
        "pairs of pairs",
    ],
)
def test_an_expensive_subscription_is_indexed(matcher, builds, text, events):
    matcher.add("new", text)
    assert ids(matcher.match_many(events)[-1]) == ["new"]
    assert builds == [1]


def test_a_comparison_of_few_values_needs_no_build(matcher, builds):
    matcher.add("new", "c > field(d)")
    assert ids(matcher.match({"c": [1, 5], "d": 3})) == ["new"]
    assert builds == []


def test_events_in_a_row_index_the_tail_once(matcher, builds, monkeypatch):
    clock = iter(range(1_000))
    monkeypatch.setattr(log, "thread_time", lambda: next(clock) * costs.BUILD_SECONDS / 10)
    matcher.add("new", "b = 1")
    for count in range(20):
        assert ids(matcher.match({"b": 1})) == ["new"]
        assert builds == [] or count >= 9
    assert builds == [1]


def test_events_without_candidates_index_the_tail_too(matcher, builds, monkeypatch):
    monkeypatch.setattr(costs, "BUILD_SECONDS", 1e-4)
    matcher.add("new", "b = 1")
    assert (matcher.match({"b": 2}), builds) == ([], [])
    assert not any(matcher.match({"b": 2}) for _ in range(1_000))
    assert builds == [1]


@pytest.mark.parametrize("call", ["match_many", "notify"])
def test_a_change_binds_no_program_and_evaluates_only_candidates(matcher, builds, monkeypatch, call):
    def match(event):
        return ids(getattr(matcher, call)([event], top=2)[0])

    matcher.add("new", "b = 0")
    assert match({"a": 1}) == ["s1", "s3"]
    evaluated, evaluate = [], log.match_subscription
    monkeypatch.setattr(log, "match_subscription", lambda s, event: evaluated.append(s.id) or evaluate(s, event))
    monkeypatch.setattr(search, "Program", None)
    for number, best in ((1, ["s3", "s5"]), (3, ["s5", "s0"]), (5, ["s0", "s2"])):
        matcher.add(f"s{number}", f"b = {number}")
        assert (match({"a": 1}), match({"b": number})) == (best, [f"s{number}"])
    assert (evaluated, builds) == (["s1", "s3", "s5"], [])


def test_a_replaced_subscription_is_deleted_only_once_it_matches(matcher, builds):
    segments = matcher._current()[0].snapshot
    matcher.add("s0", "a = 2")
    matcher.remove("s2")
    assert (ids(matcher.match({"a": 2})), ids(matcher.match({"a": 1}, top=3))) == (["s0"], ["s1", "s3", "s5"])
    assert matcher._current()[0].snapshot is segments
    assert ids(matcher.match({"a": 1}, top=4)) == ["s1", "s3", "s5", "s4"]
    assert (matcher._current()[0].snapshot.stats.dead, builds) == (2, [])


def test_searches_that_share_their_programs_keep_their_own_versions(matcher, builds):
    searches = []
    for number in range(3):
        matcher.add_many({id_: {"filter": "b = 1", "labels": {"version": str(number)}} for id_ in (f"s{number}", "t")})
        searches.append(matcher._current(tail_changes.Stage.DELETED)[1])
    for number in (2, 0, 1, 0, 2):
        found = searches[number].match_one(b'{"a": 1}', 0, RankingOptions())
        assert sorted(ids(found)) == [f"s{other}" for other in range(number + 1, 6)]
        found = searches[number].match_one(b'{"b": 1}', 0, RankingOptions())
        assert [match.labels["version"] for match in found] == list(map(str, [*range(number + 1), number]))


def test_each_match_beside_changes_sees_one_version(matcher):
    def change():
        for number in range(300):
            texts = ("a = 1", "t has 'fox'", "a = 2")
            matcher.add_many({id_: {"filter": texts[number % 3], "priority": 9 + number} for id_ in ("s0", "s1")})

    event, interval = {"a": 1, "t": "a fox"}, sys.getswitchinterval()
    matcher.add_many(dict.fromkeys(("s0", "s1"), "a = 2"))
    sys.setswitchinterval(1e-5)
    try:
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(change)
            while not writer.done():
                first, second = matcher.match(event, top=2)
                assert (ids([first, second]), first.score) in ((["s0", "s1"], second.score), (["s3", "s5"], 2))
            writer.result()
    finally:
        sys.setswitchinterval(interval)


@pytest.mark.parametrize(
    "options", [{}, {"top": 4}, {"seed": 7, "top": 5}, {"group_by": "g", "group_limit": 2, "top": 5}]
)
def test_the_matches_of_a_tail_are_ranked_like_indexed_ones(matcher, builds, options):
    bodies = {
        f"r{n}": {"filter": "b = 1", "priority": n % 3, "labels": {"g": "xy"[n % 2]} if n % 5 else {}}
        for n in range(16)
    }
    matcher.add_many(dict(list(bodies.items())[::3]))
    matcher._snapshot()
    matcher.add_many({id_: body for id_, body in bodies.items() if id_ not in matcher})
    scanned = matcher.match({"b": 1}, **options), matcher.match_many([{"b": 1}] * 65, **options)[-1]
    assert builds == [6]
    matcher._snapshot()
    assert scanned == (matcher.match({"b": 1}, **options),) * 2


def test_scores_that_differ_beyond_the_digits_of_a_float_keep_their_order(matcher, builds):
    event = {"b": 1, "$weights": {"b": 2**20}}
    matcher.add_many({"x": "b = 1^1048576", "y": {"filter": "b = 1^1048576", "priority": 2**-20}})
    assert ids(matcher.match(event)) == ["y", "x"]


def test_a_table_has_the_columns_that_only_the_tail_reads(matcher, builds):
    table = pa.table({"a": [1, 2], "b": [1, 2], "c": [{"d": 3}, {"d": 4}]})
    matcher.add("new", "b = 2")
    assert list(map(len, matcher.match_many(table))) == [6, 1]
    matcher.add("newer", "not c.d * 2 = 6")
    for call in (matcher.match_many, matcher.notify):
        assert ids(call(table)[1]) == ["new", "newer"]
        assert "newer" not in ids(call(table)[0])
    assert builds == []


def test_a_tail_is_warned_of_a_column_that_it_misreads(matcher, builds):
    table = pa.table({"j": pa.array(['{"k": 1}'], pa.json_())})
    matcher.add("new", "j.k = 1")
    with pytest.warns(RuntimeWarning, match="'j' is JSON text"):
        matcher.match_many(table)
    matcher.remove("new")
    assert (matcher.match_many(table), builds) == ([[]], [])


def test_another_engine_scans_the_tail_without_string_functions(builds):
    matcher = Matcher("scan")
    matcher.add("old", "a = 1")
    assert len(matcher) == 1
    matcher.add_many({"plain": "a = 2", "words": "t has 'fox'"})
    assert [ids(matcher.match(event)) for event in ({"a": 2}, {"t": "A fox"})] == [["plain"], ["words"]]
    assert (matcher._current()[0].tail.scanner.derived, builds) == (None, [1])


def test_a_tail_can_replace_every_subscription_of_a_segment(matcher, builds):
    for number in range(6):
        matcher.add(f"s{number}", "b = 1")
        assert len(matcher.match({"a": 1}, top=9)) == len(matcher.match({"a": 1})) == 5 - number
    assert (len(matcher), len(matcher.match({"b": 1})), builds) == (6, 6, [])


def test_an_interrupt_at_the_end_of_a_build_leaves_no_id_masked(matcher, builds, monkeypatch):
    matcher.add("s0", "b = 1")
    assert ids(matcher.match({"b": 1})) == ["s0"]
    with monkeypatch.context() as patch:
        patch.setattr(tail_changes.Tail, "successor", Mock(side_effect=KeyboardInterrupt))
        with pytest.raises(KeyboardInterrupt):
            matcher._snapshot()
    matcher.add("s0", "b = 2")
    assert (ids(matcher.match({"b": 1})), ids(matcher.match({"b": 2}))) == ([], ["s0"])


def test_a_tail_is_indexed_after_an_interrupt_between_its_changes(matcher, builds, monkeypatch):
    matcher.add_many({"x": "b = 1", "y": "b = 1"})
    with monkeypatch.context() as patch:
        patch.setattr(log, "Entry", Mock(side_effect=KeyboardInterrupt))
        with pytest.raises(KeyboardInterrupt):
            matcher.match({"b": 1})
    assert (ids(matcher.match({"b": 1})), builds) == (["x", "y"], [2])


@pytest.mark.parametrize("id_of", ["new{}".format, lambda _: "new"], ids=["many ids", "one id"])
def test_a_long_tail_is_indexed(matcher, builds, monkeypatch, id_of):
    monkeypatch.setattr(costs, "BUILD_SECONDS", math.inf)
    changed = set()
    for number in range(costs.MAX_CHANGES + 1):
        matcher.add(id_of(number), "b = 1")
        changed.add(id_of(number))
        assert len(matcher) == 6 + len(changed)
    assert builds == [len(changed)]


def test_a_policy_in_the_tail_keeps_its_state_when_it_is_indexed_and_copied(matcher, builds):
    event, times = {"b": 1, "host": "x"}, [datetime(2026, 1, 1, tzinfo=UTC)]
    matcher.add("new", "b = 1", alert={"cooldown": "1h", "per": ["host"]})
    assert [alert.key for alert in matcher.notify([event], times)[0]] == [{"host": ["x"]}]
    matcher.add("plain", "b = 1")
    assert (ids(matcher.notify([event], times)[0]), builds) == (["plain"], [])
    for one in (pickle.loads(pickle.dumps(matcher)), matcher):
        assert ids(one.notify([event], times)[0]) == ["plain"]
        assert ids(one.notify([event | {"host": "y"}], times)[0]) == ["plain", "new"]


def test_the_filters_that_end_runs_count_as_the_cost_of_a_tail(matcher, builds):
    matcher.add("new", "b = 1", alert={"on_change": True, "until": "b = 2"})
    assert (matcher.notify([{"b": 3}]), builds) == ([[]], [])
    assert not any(any(matcher.notify([{"b": 3}] * 50)) for _ in range(30))
    assert builds == [1]


def test_changes_of_policies_without_events_index_the_tail(matcher, builds):
    for number in range(50):
        matcher.add(f"new{number}", "b = 1", alert={"cooldown": "1h"})
        assert matcher.advance() == []
    assert len(builds) == 1


def test_calls_without_changes_leave_the_view_to_other_threads(matcher):
    for change in (lambda: None, lambda: matcher.add("new", "b = 1")):
        change()
        len(matcher)
        latest = matcher._current()
        matcher.notify([{"a": 1}])
        assert len(matcher) > 0
        assert matcher._current() is latest


def test_many_changes_at_once_are_indexed(matcher, builds):
    for count in (costs.MAX_PENDING, costs.MAX_PENDING + 1):
        for number in range(count):
            matcher.add(f"new{number}", "b = 1")
        assert (len(matcher), builds) == (6 + count, [count] * (count > costs.MAX_PENDING))


def test_an_attribute_that_no_segment_has_is_decoded_only_after_a_build(matcher, builds):
    decoder = matcher._current()[1].decoder
    for number in range(3):
        matcher.add(f"new{number}", f"c{number} = 1")
        assert [ids(matcher.match({f"c{number}": value})) for value in (1, 2)] == [[f"new{number}"], []]
    assert (matcher._current()[1].decoder, builds) == (decoder, [])


def test_a_tail_prepares_its_functions_once_and_remembers_those_of_recent_tails(matcher, monkeypatch):
    def change(*fields):
        for field in fields:
            matcher.add("new", f"{field} has 'fox'")
            assert [ids(matcher.match({field: text})) for text in ("A fox", "A dog")] == [["new"], []]
        matcher._snapshot()

    built, build = [], attributes.DerivedValues
    monkeypatch.setattr(attributes, "DerivedValues", lambda names: built.append(len(names)) or build(names))
    monkeypatch.setattr(attributes, "REMEMBERED_TAILS", 2)
    monkeypatch.setattr(costs, "BUILD_SECONDS", math.inf)
    change("t", "u", "v")
    assert built == [1]
    for _ in range(4):
        change("t")
    assert built == [1, 3, 1]


def test_a_tail_whose_functions_cannot_be_prepared_is_indexed(matcher, builds, monkeypatch):
    monkeypatch.setattr(attributes, "DerivedValues", Mock(side_effect=ZeroDivisionError))
    matcher.add("new", "t has 'fox'")
    assert (ids(matcher.match({"t": "a fox"})), builds) == (["new"], [1])
