"""A column gives the value that its user means, or a message that names it, but only if a subscription reads it."""

import ctypes
import io
import json
import warnings
from datetime import timedelta
from uuid import UUID

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import tocsin
from tocsin.index.api import suspect_columns
from tocsin.index.api.tables import iterate_rows
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.schemas.codecs.scalars import float_value
from tocsin.stream.apps.cli.support.inputs.reader import RecordReader
from tocsin.testing import MemoryClient

KEY = UUID(int=42)
STORED = {"metadata": b"\1\0\0", "value": b"\0"}
VARIANT = pa.struct([pa.field("metadata", pa.binary(), False), ("value", pa.binary())])
PAIR = pa.struct([("metadata", pa.binary()), ("value", pa.binary())])
SHAPE = pa.struct([("srid", pa.int32()), pa.field("wkb", pa.binary(), metadata={"geometry": "true"})])


def table(value, kind, metadata=None):
    return pa.table([pa.array([value], kind), [1]], pa.schema([pa.field("v", kind, metadata=metadata), ("n", "int8")]))


def from_spark(value, kind, spark_type, **metadata):
    """Return a table with the metadata that Spark writes to Parquet."""
    schema = {"type": "struct", "fields": [{"name": "v", "type": spark_type, "metadata": metadata}]}
    return table(value, kind).replace_schema_metadata({"org.apache.spark.sql.parquet.row.metadata": json.dumps(schema)})


def padded(value, kind, declared):
    return table(value, kind, {"SPARK::metadata::json": json.dumps({"__CHAR_VARCHAR_TYPE_STRING": declared})})


def outcome(events, text, **options):
    matcher = tocsin.Matcher()
    matcher.add("s", text, **options)
    with warnings.catch_warnings(record=True, action="always") as caught:
        (found,) = matcher.match_many(events)
    return bool(found), [str(warning.message) for warning in caught]


SUSPECTS = [
    (table(STORED, VARIANT), "v.origin = 'JFK'", "'v' is a stored VARIANT"),
    (table(STORED, VARIANT), "v.value > 5", "VARIANT"),
    (table(STORED, PAIR), "* = 'JFK'", "VARIANT"),
    (table([{"w": STORED}], pa.list_(pa.struct([("w", VARIANT)]))), "any v where (w.a = 1)", "'v.w' is a stored"),
    (table({"k": STORED}, pa.map_(pa.string(), VARIANT)), "v.k.a = 1", "VARIANT"),
    (table({"srid": 0, "wkb": b"\1"}, SHAPE), "v within 1 km of (0, 0)", "is a geometry"),
    (table(1, pa.int64(), {"ARROW:extension:name": "acme.money"}), "v > 5", "type acme.money"),
    (table(b"a", pa.opaque(pa.binary(), "inet", "postgres")), "v = 'b'", "type arrow.opaque"),
    (table('{"a": 1}', pa.json_()), "v.a = 1", "JSON text"),
    (pa.Table.from_pandas(pd.DataFrame({"v": [pd.Period("2020-01")], "n": 1})), "v = '2020-01'", "periods"),
    (from_spark(90_000_000, pa.int64(), "interval second"), "v = 90", "number of microseconds"),
    (from_spark(14, pa.int32(), "interval year to month"), "v.months = 14", "number of months"),
    (from_spark("JFK", pa.string(), "string", __COLLATIONS={"v": "spark.UTF8_LCASE"}), "v = 'jfk'", "UTF8_LCASE"),
    (from_spark("JFK  ", pa.string(), "string", __CHAR_VARCHAR_TYPE_STRING="char(5)"), "v = 'JFK'", "rtrim"),
    (padded({"a": "x "}, pa.struct([("a", pa.string())]), "struct<a:char(2)>"), "v.a in ('x', 'yy')", "rtrim"),
]


@pytest.mark.parametrize(("events", "text", "words"), SUSPECTS)
def test_a_suspect_column_gets_a_warning_only_if_it_is_read(events, text, words):
    found, (warning,) = outcome(events, text)
    assert (found, words in warning) == (False, True), warning
    assert outcome(events, "n = 1 and vv not exists and w.v != 'v'") == (True, [])


def test_schemas_that_differ_only_in_nested_metadata_have_their_own_warnings():
    plain = pa.struct([("srid", pa.int32()), ("wkb", pa.binary())])
    tables = [table({"srid": 0, "wkb": b"\1"}, kind) for kind in (plain, SHAPE, plain)]
    assert [len(outcome(events, "v exists")[1]) for events in tables] == [0, 1, 0]


@pytest.mark.parametrize(("events", "text", "words"), SUSPECTS)
def test_a_parquet_file_gets_the_same_warning(events, text, words, capsys):
    pq.write_table(events, file := io.BytesIO())
    for own, is_warned in ((text, True), ("n = 1", False)):
        copy, readers = io.BytesIO(file.getvalue()), [decode_subscription("s", json.dumps({"filter": own}).encode())]
        copy.name = "rows.parquet"
        assert len(list(RecordReader(copy, tocsin.Limits(), readers=readers))) == 1
        assert (words in " ".join(capsys.readouterr().err.split())) == is_warned


@pytest.mark.parametrize(
    ("events", "text"),
    [
        (table({"metadata": b"m", "value": b"x"}, PAIR), "v.value = 'x'"),
        (table('{"a": 1}', pa.json_()), "v contains '1'"),
        (table(KEY.bytes, pa.uuid()), f"v = '{KEY}'"),
        (table([1, 2], pa.fixed_shape_tensor(pa.int8(), [2])), "v = 2"),
        (pa.Table.from_pandas(pd.DataFrame({"v": pd.cut([1], [0, 2])})), "v.right = 2"),
        (padded("JFK", pa.string(), "char(3)"), "v = 'JFK'"),
        (padded("JFK  ", pa.string(), "char(5)"), "v starts with 'JFK' and v = 'JFK  '"),
        (padded("JFK", pa.string(), "varchar(5)"), "v = 'JFK'"),
        (from_spark("JFK", pa.string(), "string", __COLLATIONS={"v": "spark.UTF8_LCASE"}), "lower(v) = 'jfk'"),
        (from_spark(timedelta(seconds=90), pa.duration("us"), "interval second"), "v = 90"),
        (from_spark(1, pa.int8(), {"no": "type"}), "v = 1"),
        (table(1, pa.int8(), {"SPARK::metadata::json": "[1"}), "v = 1"),
    ],
)
def test_a_right_filter_gets_no_warning(events, text):
    assert outcome(events, text) == (True, [])


@pytest.mark.parametrize(
    "options",
    [
        {"scope": "v.a != 1"},
        {"alert": {"per": "v.a", "cooldown": "1m"}},
        {"alert": {"on_change": True, "until": "v.a = 1 and n = 2"}},
    ],
)
def test_a_scope_or_a_policy_reads_a_column_too(options):
    assert len(outcome(table(STORED, VARIANT), "n = 1", **options)[1]) == 1


def test_the_warning_follows_the_subscriptions(monkeypatch):
    monkeypatch.setattr(suspect_columns, "MAX_CHECKED", 3)
    matcher, events = tocsin.Matcher(), table(STORED, VARIANT)
    matcher.add_many({f"s{number}": f"value = {number}" for number in range(50)} | {"z": "v.a = 1"})
    for _ in range(2):  # the second time, the segment's readers are known
        with pytest.warns(RuntimeWarning, match="VARIANT"):
            matcher.notify(events)
    matcher.remove("z")
    with warnings.catch_warnings(action="error"):
        matcher.match_many(events)
    matcher.add("new", "v.b = 1")
    with pytest.warns(RuntimeWarning, match="VARIANT"):
        matcher.match_many(events.to_pandas(types_mapper=pd.ArrowDtype))


def test_publishing_warns_of_a_stored_form_because_any_filter_may_read_it():
    with MemoryClient() as client:
        with pytest.warns(RuntimeWarning, match="VARIANT"):
            client.publish_many(table(STORED, VARIANT))
        with warnings.catch_warnings(action="error"):
            client.publish_many(padded("JFK  ", pa.string(), "char(5)"))


def test_an_interval_of_another_kind_is_named():
    """Only other programs create an interval of months, so its format is put into an exported schema."""
    memory, format_ = (ctypes.c_void_p * 9)(), ctypes.create_string_buffer(b"tiM")
    pa.int32()._export_to_c(ctypes.addressof(memory))
    memory[0] = ctypes.addressof(format_)
    schema = pa.schema([("v", pa.DataType._import_from_c(ctypes.addressof(memory)))])
    array = (ctypes.c_void_p * 10)()
    pa.record_batch({"v": pa.array([14], pa.int32())})._export_to_c(ctypes.addressof(array))
    events = pa.RecordBatchReader.from_batches(schema, [pa.RecordBatch._import_from_c(ctypes.addressof(array), schema)])
    with pytest.raises(tocsin.TocsinError, match="the column 'v' has a type that cannot be read"):
        outcome(events, "v.months = 14")


def test_an_arrow_column_of_pandas_that_cannot_be_read_is_named():
    def union(array):
        return pa.UnionArray.from_sparse(pa.array([0], pa.int8()), [array])

    nested = union(pa.ListArray.from_arrays([0, 1], union(pa.array([1]))))
    with pytest.raises(tocsin.TocsinError, match="the column 'v' has a type that cannot be read"):
        outcome(pd.DataFrame({"v": pd.arrays.ArrowExtensionArray(nested)}), "v = 1")


@pytest.mark.parametrize("value", [pd.Period("2020-01"), pd.Interval(0, 1), 1j])
def test_a_pandas_type_without_a_value_is_named(value):
    with pytest.raises(tocsin.TocsinError, match=r"the field 'v' .* convert it to a string or a number"):
        outcome(pd.DataFrame({"v": [value]}), "v = 1")


def test_no_value_depends_on_numpys_print_options():
    single, double = np.float32(1234567.5), np.float64(0.1234567890123456)
    with np.printoptions(legacy="1.13", precision=2):
        for events in (table(single, pa.float32()), pd.DataFrame({"v": [single]}), [{"v": single}]):
            assert outcome(events, "v = 1234567.5") == (True, [])
        assert outcome([{"v": double}], "v = 0.1234567890123456") == (True, [])
        assert tocsin.bind_filter("v = :v", v=single) == f"v = {float_value(1234567.5)}" == "v = 1234567.5"


def test_the_types_of_polars_that_arrow_lacks_give_their_values():
    pl = pytest.importorskip("polars")
    frame = pl.DataFrame({"id": [KEY], "big": pl.Series([2**100], dtype=pl.Int128), "odd": [object()], "n": [1]})
    assert outcome(frame, f"id = '{KEY}' and big = '{2**100}' and n = 1") == (True, [])
    assert outcome(frame, f"id != '{KEY}'") == (False, [])
    assert outcome(frame.select("odd"), "n not exists") == (True, [])
    with pytest.raises(tocsin.TocsinError, match=r"the field 'odd' .* convert it"):
        outcome(frame, "odd = 1")
    with pytest.raises(tocsin.TocsinError, match="the column 'v' has a type that Arrow cannot read"):
        outcome(pl.DataFrame({"v": pl.Series([[1]], dtype=pl.List(pl.Int128))}), "v = 1")


def test_uuids_and_long_integers_of_polars_need_no_search_of_the_subscriptions():
    pl = pytest.importorskip("polars")
    frame = pl.DataFrame({"id": [KEY, None], "big": pl.Series([2**100, None], dtype=pl.Int128)})
    rows = iterate_rows(frame, lambda: pytest.fail("the subscriptions were searched"))
    assert list(rows) == [{"id": KEY, "big": 2**100}, {"id": None, "big": None}]
