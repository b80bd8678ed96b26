"""A matcher takes the objects, rows and tables that Python programs have, and can be pickled and copied."""

import copy
import dataclasses
import enum
import gc
import ipaddress
import json
import pickle
import sqlite3
import tempfile
import tracemalloc
from collections import OrderedDict, namedtuple
from datetime import timedelta
from decimal import Decimal
from fractions import Fraction
from pathlib import PurePosixPath

import attrs
import msgspec
import numpy as np
import pandas as pd
import pyarrow as pa
import pydantic
import pydantic.v1
import pytest
from pyspark.sql import Row

from tocsin import Limits, Matcher, TocsinError, ValidationError
from tocsin.index.api import tables
from tocsin.index.api.conversion import to_event_text

MINUTE = timedelta(minutes=1)
Stop = namedtuple("Stop", "gate wait")
Wait = enum.Enum("Wait", {"SHORT": MINUTE})


@dataclasses.dataclass(frozen=True, slots=True)
class DataStop:
    gate: str
    wait: object


@attrs.frozen
class AttrsStop:
    gate: str
    wait: object


class StructStop(msgspec.Struct, frozen=True, rename={"door": "gate"}):
    door: str
    wait: object
    unset: object = msgspec.UNSET


class ModelStop(pydantic.BaseModel):
    gate: str
    wait: timedelta


class OldModelStop(pydantic.v1.BaseModel):
    gate: str
    wait: timedelta


def sqlite_row(query="select 'B7' gate, 60 wait"):
    connection = sqlite3.connect(":memory:")
    connection.row_factory = sqlite3.Row
    row = connection.execute(query).fetchone()
    connection.close()
    return row


def as_json(event):
    return msgspec.json.decode(to_event_text(event))


def matcher_of(text, **options):
    matcher = Matcher(**options)
    matcher.add("s", text, priority=2, labels={"desk": "ops"})
    return matcher


FRAME = pd.DataFrame({"gate": ["B7"], "wait": [MINUTE]})
RECORDS = [
    *(kind("B7", MINUTE) for kind in (Stop, DataStop, AttrsStop, StructStop)),
    *(kind(gate="B7", wait=MINUTE) for kind in (ModelStop, OldModelStop, Row, OrderedDict)),
    pa.scalar({"gate": "B7", "wait": MINUTE}),
    *(FRAME.iloc[0], next(FRAME.itertuples(index=False)), FRAME.to_records(index=False)[0], sqlite_row()),
]


@pytest.mark.parametrize("record", RECORDS, ids=lambda record: type(record).__name__)
def test_a_record_keeps_its_field_names_at_any_depth(record):
    stop, before = {"gate": "B7", "wait": 60}, repr(record)
    assert as_json(record) == stop
    assert as_json({"legs": [DataStop("A1", (record,))]}) == {"legs": [{"gate": "A1", "wait": [stop]}]}
    assert repr(record) == before


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        *((missing, None) for missing in (pd.NA, pd.NaT, np.timedelta64("NaT", "s"), np.ma.masked, Decimal("NaN"))),
        *((pd.Timedelta(5, "ns"), 5e-9), (np.timedelta64(2, "D"), 172_800), (Wait.SHORT, 60), ({MINUTE}, [60])),
        *((Decimal("1E+18"), 10**18), (Fraction(1, 4), 0.25), (Fraction(2**62 + 1), 2**62 + 1)),
        *((ipaddress.ip_address("::1"), "::1"), (ipaddress.ip_network("10.0.0.0/8"), "10.0.0.0/8")),
        *((PurePosixPath("/a/b"), "/a/b"), (pydantic.AnyUrl("https://example.org/a"), "https://example.org/a")),
        *((pd.Series([1, 2]), [1, 2]), (pd.array([1, None]), [1, None]), (pd.Index(["a"]), ["a"])),
        *((pd.Index(np.float32([19.99])), [19.99]), (pa.chunked_array([[MINUTE]]), [60]), (pa.scalar(None), None)),
    ],
    ids=lambda value: type(value).__name__,
)
def test_values_of_libraries_are_converted(value, expected):
    assert as_json({"v": value}) == {"v": expected}


@pytest.mark.parametrize(
    ("event", "path"),
    [
        ({"a": 1, "legs": [{"to": "x"}, {"to": object()}]}, "$.legs[1].to"),
        (DataStop("B7", Stop("A1", 1j)), "$.wait.wait"),
        ({"term": np.timedelta64(1, "M")}, "$.term"),
        ({"term": np.timedelta64(1)}, "$.term"),
        ({"joined": Row("id", "id")(1, 2)}, "$.joined"),
        ({"joined": sqlite_row("select 1 id, 2 id")}, "$.joined"),
        ({"joined": pd.Series([1, 2], index=["id", "id"])}, "$.joined"),
        ({"note": "\ud83d"}, "$.note"),
        ({"grid": {(1, 2): 3}}, "$.grid"),
    ],
)
def test_a_conversion_error_names_the_field(event, path):
    with pytest.raises(ValidationError) as caught:
        to_event_text(event)
    assert (caught.value.code, caught.value.path) == ("event.json", path)
    assert repr(path[2:]) in caught.value.message


def test_an_event_that_contains_itself_is_rejected():
    event = {}
    event["again"] = event
    with pytest.raises(ValidationError, match="contains itself"):
        to_event_text(event)


def test_a_subscription_with_nan_names_the_field():
    with pytest.raises(ValidationError, match=r"the field 'priority'.*NaN"):
        Matcher().add_many({"s": {"filter": "a = 1", "priority": float("nan")}})


FLIGHTS = pd.DataFrame({"id": [2**62 + 1, 2**62], "fare": np.float32([19.99, 19.99]), "gate": pd.array([None, None])})
ARROW = pa.Table.from_pandas(FLIGHTS)


@pytest.mark.parametrize(
    "table",
    [
        *(FLIGHTS, FLIGHTS.set_index("id"), FLIGHTS.astype({"id": "Int64", "fare": "Float32"})),
        *(ARROW, ARROW.to_batches()[0], ARROW.to_pandas(types_mapper=pd.ArrowDtype), FLIGHTS.to_records()),
    ],
    ids=range(7),
)
def test_each_row_of_a_table_is_an_event(table):
    matcher = matcher_of(f"id = {2**62 + 1} and fare = 19.99 and gate is null")
    assert list(map(len, matcher.match_many(table))) == [1, 0]


FARE = pa.array([19.99] * 3, pa.float32())


@pytest.mark.parametrize(
    ("column", "expected"),
    [
        (FARE.dictionary_encode(), 19.99),
        (pa.DictionaryArray.from_arrays([0] * 3, pa.array(["a"], pa.string_view())), "a"),
        (pa.DictionaryArray.from_arrays([0] * 3, pa.array([b"a"], pa.binary_view())), "a"),
        (pa.RunEndEncodedArray.from_arrays([3], FARE[:1]), 19.99),
        (pa.RunEndEncodedArray.from_arrays([3], pa.nulls(1, pa.int8())), None),
        (pa.UnionArray.from_sparse(pa.array([1] * 3, pa.int8()), [pa.array([1] * 3), FARE]), 19.99),
        (pa.FixedSizeListArray.from_arrays(FARE, 1), [19.99]),
        (pa.array([[("a", 1)]] * 3, pa.map_(pa.string(), pa.int8())), {"a": 1}),
        (pa.array([(1, 2, 0)] * 3, pa.month_day_nano_interval()), {"months": 1, "days": 2, "milliseconds": 0}),
        (pa.array([2**62] * 3, pa.timestamp("s", "UTC")), "9999-12-31T23:59:59.999999Z"),
    ],
    ids=range(10),
)
def test_an_arrow_type_means_the_same_in_pandas_and_in_every_slice(column, expected, monkeypatch):
    monkeypatch.setattr(tables, "SLICE_ROWS", 2)
    table = pa.table({"v": column})
    for rows in (table, table.to_pandas(types_mapper=pd.ArrowDtype)):
        assert list(map(as_json, tables.iterate_rows(rows))) == [{"v": expected}] * 3


@pytest.mark.parametrize("kind", ["category", "Sparse[float32]", "Float32"])
def test_a_short_float_keeps_its_digits_in_any_pandas_column(kind):
    frame = pd.DataFrame({"v": np.float32([19.99, np.nan])}).astype(kind)
    assert list(map(as_json, tables.iterate_rows(frame))) == [{"v": 19.99}, {"v": None}]


def test_a_large_table_is_not_converted_at_once():
    numbers = np.arange(10**6)
    for table in (pd.DataFrame({"n": numbers}), pa.table({"n": numbers})):
        tracemalloc.start()
        try:
            assert next(tables.iterate_rows(table)) == {"n": 0}
            assert tracemalloc.get_traced_memory()[1] < numbers.nbytes
        finally:
            tracemalloc.stop()


def test_tables_of_unusual_shapes():
    matcher = matcher_of("geo.lat = 1 or geo not exists and n not exists")
    assert list(map(len, matcher.match_many(pd.DataFrame({("geo", "lat"): [1, 2], ("n", ""): [3, 4]})))) == [1, 0]
    assert list(map(len, matcher.match_many(pd.DataFrame(index=range(2))))) == [1, 1]
    assert list(map(len, matcher.match_many(pd.Series(['{"n": 1}', "{}"])))) == [0, 1]
    joined = pa.table([[1], [2]], names=["a", "a"])
    for twice in (pd.DataFrame([[1, 2]], columns=["a", "a"]), joined, pa.table({"s": joined.to_struct_array()})):
        with pytest.raises(TocsinError, match="2 columns named 'a'"):
            matcher_of("s.a = 1").match_many(twice)
    for table in (FLIGHTS, ARROW):
        with pytest.raises(ValidationError, match="match_many"):
            matcher.match(table)


def test_a_generator_of_subscriptions_can_reuse_an_object_and_the_error_names_the_invalid_one():
    def generate(filters):
        for number, body["filter"] in enumerate(filters):
            assert gc.isenabled()
            yield f"s{number}", body

    matcher, body = Matcher(), {}
    matcher.add_many(generate(["a = 0", "a = 1"]))
    assert [found.filter for found in matcher.subscriptions()] == ["a = 0", "a = 1"]
    with pytest.raises(ValidationError, match="s1"):
        matcher.add_many(generate(["a = 0", "a =", "a = 2"]))
    assert len(matcher) == 2


def test_empty_cells_in_a_table_of_subscriptions_are_omitted_fields():
    rules = pd.DataFrame([{"id": 1, "filter": "a = 1", "priority": 2}, {"id": 2, "filter": "a = 1", "mode": "all"}])
    matcher = Matcher()
    matcher.add_many(rules)
    assert [(match.id, match.score) for match in matcher.match({"a": 1})] == [("1", 3), ("2", 1)]
    with pytest.raises(TocsinError, match="no column 'id'"):
        matcher.add_many(rules.drop(columns="id"))


def test_rows_of_a_table_of_subscriptions_may_have_different_labels():
    labels = [{"desk": "ops"}, {"team": "a"}]
    table = pa.table({"id": ["0", "1"], "filter": ["a = 1"] * 2, "labels": labels})
    for rules in (table, table.to_pandas()):
        matcher = Matcher()
        matcher.add_many(rules)
        assert [matcher.get(id_).labels for id_ in "01"] == labels


class Desk(Matcher):
    def __init__(self, name):
        super().__init__()
        self._name = name


def test_a_subclass_is_pickled_with_its_own_attributes():
    desk = Desk("ops")
    desk.add("s", "a = 1")
    twin = through_pickle(desk)
    assert (type(twin), twin._name, len(twin.match({"a": 1}))) == (Desk, "ops", 1)


class Slotted(Desk):
    __slots__ = ("floor",)


class Connected(Desk):
    def __getstate__(self):
        return vars(self) | {"connection": None}


@pytest.mark.parametrize("kind", [Desk, Slotted, Connected])
def test_an_attribute_that_is_named_like_a_method_or_is_a_slot_is_pickled(kind):
    desk = kind("ops")
    desk.subscriptions, desk.floor, desk.connection = ["s"], 3, "open"
    for twin in (through_pickle(desk), copy.deepcopy(desk)):
        assert (twin.subscriptions, twin.floor, twin.connection) == (["s"], 3, None if kind is Connected else "open")


def through_pickle(value):
    return pickle.loads(pickle.dumps(value))


@pytest.mark.parametrize("duplicate", [through_pickle, copy.copy, copy.deepcopy])
def test_a_copy_is_complete_and_independent(duplicate, tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    original = matcher_of("a = 1", limits=Limits(record_bytes=200))
    original.add("gone", "a = 1")
    original.match({})
    original.remove("gone")
    twin = duplicate(duplicate(original))
    assert list(tmp_path.iterdir()) == []
    assert twin.match({"a": 1}) == original.match({"a": 1}) != []
    twin.add("new", "a = 1")
    assert (len(original), len(twin), len(duplicate(Matcher()))) == (1, 2, 0)
    with pytest.raises(ValidationError, match="at most 200"):
        twin.match({"a": "x" * 200})


def test_a_pickled_view_keeps_its_version_and_still_follows_its_directory(tmp_path):
    matcher_of("a = 1").save(tmp_path)
    view = Matcher.open(tmp_path)
    matcher_of("a = 2").save(tmp_path)
    assert through_pickle(view.match)({"a": 1})
    twin = through_pickle(view)
    twin.refresh()
    assert twin.match({"a": 2})
    with pytest.raises(TocsinError, match="read-only"):
        twin.remove("s")


def test_a_copy_has_its_own_alert_state():
    original = Matcher()
    original.add("s", "a = 1", alert={"cooldown": "1h"})
    fresh = copy.copy(original)
    assert original.notify([{"a": 1}]) != [[]]
    assert through_pickle(original).notify([{"a": 1}]) == [[]]
    assert fresh.notify([{"a": 1}]) != [[]]


def test_a_table_of_subscriptions_has_policies_as_structs_or_json_text():
    policies = [{"per": ["a", "b"], "cooldown": "1m"}, {"count": 3, "within": "1h"}, None]
    columns = {"id": ["0", "1", "2"], "filter": ["a = 1"] * 3}
    structs = pa.table(columns | {"alert": policies})
    texts = pd.DataFrame(columns | {"alert": [policy and json.dumps(policy) for policy in policies]})
    for table in (structs, structs.to_pandas(), texts):
        matcher = Matcher()
        matcher.add_many(table)
        assert [matcher.get(id_).alert for id_ in "012"] == policies
    with pytest.raises(ValidationError, match="use an object"):
        matcher.add_many(texts.assign(alert="10m"))


@pytest.mark.parametrize(
    "items",
    [
        [0, 8, 16],
        [0, 8.0, Decimal(16), Decimal("0.5"), None, "a", b"a", MINUTE, np.int64(32), True],
        [(n, "a") for n in range(50)],
        [frozenset({0, 8 * n}) for n in range(50)],
        [DataStop("a", n) for n in range(50)],
        [Stop("a", n) for n in range(50)],
    ],
    ids=["integers", "mixed", "tuples", "sets", "dataclasses", "named tuples"],
)
def test_equal_sets_are_not_distinct(items):
    matcher = Matcher()
    matcher.add("changed", "a is distinct from field(b)")
    backwards = items[::-1]
    assert not matcher.match({"a": set(items), "b": frozenset(backwards)})
    assert not matcher.match({"a": DataStop("a", set(items)), "b": DataStop("a", set(backwards))})
    assert matcher.match({"a": set(items), "b": set(items[1:])})
