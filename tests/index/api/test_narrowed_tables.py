"""Only the parts of a table that subscriptions read are converted, and the answers are those of the whole rows."""

import random
from datetime import UTC, datetime

import pandas as pd
import polars as pl
import pyarrow as pa
import pytest

from tests.support.index.wide_tables import FILTERS, POLICIES, draw_table
from tests.support.seeds import seeds
from tocsin import Matcher, TocsinError
from tocsin.index.api import batches, table_plans
from tocsin.index.api.conversion import to_event_text
from tocsin.index.api.narrowing import ReadFields
from tocsin.index.api.read_paths import paths_of_snapshot
from tocsin.index.api.tables import iterate_rows
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.records import Subscription
from tocsin.schemas.semantics.reference.oracle import as_score, best_matches

pytestmark = pytest.mark.filterwarnings("ignore::tocsin.AmbiguousQueryWarning")

NOW = datetime(2026, 5, 1, tzinfo=UTC)
KINDS = {
    "arrow": lambda table: table,
    "stream": lambda table: table.to_reader(7),
    "polars": pl.from_arrow,
    "pandas": lambda table: table.to_pandas(),
    "pandas-arrow": lambda table: table.to_pandas(types_mapper=pd.ArrowDtype),
}


def matcher_of(subscriptions, in_tail=False):
    matcher = Matcher()
    if in_tail:  # changes to an index that exists are scanned at first
        matcher.add("first", "absent = 1")
        len(matcher)
    matcher.add_many(subscriptions)
    return matcher


def ids(results):
    return [[found.id for found in own] for own in results]


@pytest.mark.core
@pytest.mark.parametrize("seed", seeds(1, 20))
def test_each_kind_of_table_gets_the_oracles_answers_for_its_whole_rows(seed):
    rng = random.Random(seed)
    table = draw_table(rng, 40)
    events = [decode_event(to_event_text(row)) for row in iterate_rows(table)]
    matched = set()
    # One filter at a time, because another that reads the same column would hide a mistake.
    for chosen in [*([text] for text in FILTERS), *(rng.sample(FILTERS, 3) for _ in range(8))]:
        oracle = [Subscription(text, parse_filter(text)) for text in chosen]
        expected = [[(id_, as_score(points)) for id_, points in best_matches(oracle, e, e.top)] for e in events]
        matched |= {id_ for own in expected for id_, _ in own}
        indexed, direct = (matcher_of({text: text for text in chosen}, in_tail) for in_tail in (False, True))
        results = [indexed.match_many(convert(table)) for convert in KINDS.values()]
        for found in (*results, direct.match_many(table[:10]), direct.match_many(table)):
            assert [[(one.id, one.score) for one in own] for own in found] == expected[: len(found)], chosen
    assert len(matched) > 0.9 * len(FILTERS)


@pytest.mark.filterwarnings("ignore::RuntimeWarning")
@pytest.mark.parametrize("in_tail", [False, True])
@pytest.mark.parametrize("fields", POLICIES, ids=str)
def test_policies_and_scopes_get_their_attributes(fields, in_tail):
    table = draw_table(random.Random(1), 30)
    narrowed, whole = (matcher_of({"s": {"filter": "a < 2", **fields}}, in_tail) for _ in range(2))
    expected = whole.notify(list(iterate_rows(table)), NOW)
    assert narrowed.notify(table, NOW) == expected
    assert any(expected)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("s.x = 1 and l.y = 4", {"s": {"x": 1}, "l": [{"y": 4}]}),
        ("any l where (x = 3) and s is object", {"s": {}, "l": [{"x": 3}]}),
        ("s.* = 1 and d.x = 5", {"s": {"x": 1, "y": 2}, "d.x": 5}),
        ("d is object", {"d.x": 5}),
        ("absent = 1", {}),
    ],
)
def test_unread_columns_and_fields_are_left_out(kind, text, expected):
    table = pa.Table.from_pylist([{"a": 0, "s": {"x": 1, "y": 2}, "l": [{"x": 3, "y": 4}], "d.x": 5, "d.y": 6}] * 2)
    fields = ReadFields(paths_of_snapshot(matcher_of({"s": text})._snapshot()))
    assert list(iterate_rows(KINDS[kind](table), fields=fields)) == [expected] * 2


def test_an_unread_column_may_have_any_type():
    frame = pd.DataFrame({"a": [1, 2], "odd": [1j, 2j]})
    assert ids(matcher_of({"s": "a = 1"}).match_many(frame)) == [["s"], []]
    with pytest.raises(TocsinError, match="'odd'"):
        matcher_of({"s": "odd exists"}).match_many(frame)


@pytest.mark.parametrize("method", ["match_many", "notify"])
@pytest.mark.parametrize("kind", ["arrow", "stream"])
def test_a_subscription_that_arrives_during_the_conversion_sees_its_columns(method, kind, monkeypatch):
    matcher, convert = matcher_of({"old": "a = 1"}), batches._to_texts

    def convert_and_add(*arguments):
        monkeypatch.undo()
        matcher.add("new", "b != 2")
        return convert(*arguments)

    monkeypatch.setattr(batches, "_to_texts", convert_and_add)
    table = KINDS[kind](pa.table({"a": [1, 0], "b": [2, 3]}))
    assert ids(getattr(matcher, method)(table)) == [["old"], ["new"]]


def test_tables_of_one_schema_share_a_plan_unless_other_fields_are_read():
    first, second = (pa.table({"a": [number], "s": [{"x": number, "y": 0}]}) for number in (1, 2))
    matcher = matcher_of({"x": "s.x = 2"})
    assert ids(matcher.match_many(first)) == [[]]
    plans = table_plans._plan_of.cache_info().misses
    assert (ids(matcher.match_many(second)), table_plans._plan_of.cache_info().misses) == ([["x"]], plans)
    matcher.add("y", "s.y = 0 and a = 1")
    assert ids(matcher.match_many(first)) == [["y"]]


def test_the_fields_of_a_null_struct_have_no_effect():
    texts = pa.array([b"\xff", b"ok", b"no"]).view(pa.string())
    column = pa.StructArray.from_arrays([texts, pa.array([1, 2, 3])], ["t", "n"], mask=pa.array([True, False, False]))
    matcher = matcher_of({"s": "s.t exists and s.t != 'no'"})
    assert ids(matcher.match_many(pa.table({"s": column}))) == [[], ["s"], []]
    assert ids(matcher.match_many(pa.table({"s": column[1:]}))) == [["s"], []]


def test_a_struct_with_nulls_may_have_a_union():
    union = pa.UnionArray.from_sparse(pa.array([0, 1, 1], pa.int8()), [pa.array([1, 2, 3]), pa.array(["a", "b", "c"])])
    column = pa.StructArray.from_arrays([pa.array([1, 1, 2]), union], ["x", "y"], mask=pa.array([False, True, False]))
    table = pa.table({"c": column})
    assert ids(matcher_of({"s": "c.x = 1"}).match_many(table)) == [["s"], [], []]
    assert ids(matcher_of({"s": "c.y in ('b', 'c')"}).match_many(table)) == [[], [], ["s"]]
