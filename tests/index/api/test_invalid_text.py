"""An Arrow string that is not UTF-8 invalidates its own row, with an error that names the field."""

import pandas as pd
import pyarrow as pa
import pytest

from tocsin import Matcher, TocsinError, ValidationError


def texts(*cells):
    return pa.array(cells, pa.binary()).view(pa.string())


TEXTS = texts(b"a", b"caf\xe9", None, b"b")
OFFSETS = pa.array(range(5), pa.int32())
COLUMNS = {
    "string": TEXTS,
    "large": TEXTS.cast(pa.large_string()),
    "view": TEXTS.cast(pa.string_view()),
    "dictionary": TEXTS.dictionary_encode(),
    "categories": pa.DictionaryArray.from_arrays(OFFSETS[:4], TEXTS.cast(pa.string_view())),
    "list": pa.ListArray.from_arrays(OFFSETS, TEXTS),
    "struct": pa.StructArray.from_arrays([TEXTS], ["x"]),
    "map value": pa.MapArray.from_arrays(OFFSETS, list("wxyz"), TEXTS),
    "map key": pa.MapArray.from_arrays(OFFSETS, texts(b"a", b"\xff", b"b", b"c"), OFFSETS[:4]),
}
TABLES = {name: pa.table({"n": range(4), "t": column}) for name, column in COLUMNS.items()}
TABLES["pandas"] = pd.DataFrame({"n": range(4), "t": pd.arrays.ArrowExtensionArray(TEXTS)})
TABLES["pandas string"] = pd.DataFrame({"n": range(4), "t": pd.arrays.ArrowStringArray(COLUMNS["large"])})


@pytest.mark.parametrize("table", TABLES.values(), ids=TABLES)
def test_only_the_event_with_the_text_is_invalid(table):
    matcher, errors = Matcher(), {}
    matcher.add("s", "n >= 0 and t != 0")
    assert list(map(len, matcher.match_many(table, on_error=errors.__setitem__))) == [1, 0, 1, 1]
    assert {position: error.code for position, error in errors.items()} == {1: "event.json"}
    with pytest.raises(ValidationError, match=r"event 1: the field 't.* not valid UTF-8; decode the column"):
        matcher.match_many(table)


def test_a_scalar_with_the_text_is_named():
    with pytest.raises(ValidationError, match=r"the field 't' .* not valid UTF-8"):
        Matcher().match({"t": TEXTS[1]})


@pytest.mark.parametrize("name", ["id", "filter", "scope", "labels.team", "alert", "priority"])
def test_a_table_of_subscriptions_with_the_text_adds_none(name):
    matcher = Matcher()
    with pytest.raises(TocsinError, match=f"'{name}' .* not valid UTF-8"):
        matcher.add_many(pa.table({"id": ["s"], "filter": ["a = 1"], name: texts(b"\xff")}))
    assert not len(matcher)


NAME = pa.field(b"caf\xe9", pa.int64())
STRUCTS = pa.StructArray.from_arrays([pa.array([1])], fields=[NAME])
NAMED = {
    "column": pa.table([[1]], schema=pa.schema([NAME])),
    "struct": pa.table({"t": STRUCTS}),
    "list": pa.table({"t": pa.ListArray.from_arrays([0, 1], STRUCTS)}),
    "pandas": pd.DataFrame({"t": pd.arrays.ArrowExtensionArray(STRUCTS)}),
}


@pytest.mark.parametrize("table", NAMED.values(), ids=NAMED)
@pytest.mark.parametrize("method", [Matcher.match_many, Matcher.add_many])
def test_a_column_name_with_the_text_is_shown(table, method):
    with pytest.raises(TocsinError, match=r"the column name b'caf\\xe9' is not valid UTF-8; rename"):
        method(Matcher(), table)


def test_an_empty_column_of_pandas_strings_is_no_field_of_a_subscription():
    with pd.option_context("future.infer_string", True):
        frame = pd.DataFrame({"id": ["r", "s"], "filter": ["a = 1"] * 2, "note": ["retired", None]})
    matcher = Matcher()
    matcher.add_many(frame[frame["note"].isna()])
    assert len(matcher.match({"a": 1})) == 1
