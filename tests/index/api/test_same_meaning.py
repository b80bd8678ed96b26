"""A filter gives the same answers for the same events, whichever input they come from."""

import io
import json
import math
from datetime import UTC, date, datetime

import fastavro
import numpy as np
import pandas as pd
import pyarrow as pa
import pytest

from tocsin import Limits, Matcher
from tocsin.index.api.pandas_maps import restore_maps
from tocsin.schemas.codecs.avro_codec import AvroEventDecoder
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.semantics.reference.oracle import matches

pytestmark = pytest.mark.core

NOW = datetime(2026, 6, 1, 12, tzinfo=UTC)
LOCAL = datetime(2026, 6, 1, 10)
LOCAL_TYPE = {"type": "long", "logicalType": "local-timestamp-micros"}


def answers(subscription, events, time=NOW):
    matcher = Matcher()
    matcher.add_many({"s": subscription})
    return [bool(found) for found in matcher.match_many(events, time=time)]


def from_avro(kind, value):
    schema = {"type": "record", "name": "R", "fields": [{"name": "v", "type": kind}]}
    fastavro.schemaless_writer(written := io.BytesIO(), schema, {"v": value})
    return AvroEventDecoder(json.dumps(schema)).decode(written.getvalue(), int(NOW.timestamp() * 10**6))


@pytest.mark.parametrize(
    ("text", "value", "kind"),
    [
        ("v = time '2026-06-01T10:00Z' and hour(v) = 10 and age(v, 'hours') = 2", LOCAL, LOCAL_TYPE),
        ("to_time(v, 'Europe/Berlin') = time '2026-06-01T08:00Z' and hour(v, 'Europe/Berlin') = 10", LOCAL, LOCAL_TYPE),
        ("v = 'eu-7'", b"eu-7", "bytes"),
        ("v = '//4='", b"\xff\xfe", "bytes"),
        ("v = 1.7976931348623157e308", math.inf, "double"),
        ("v = -1.7976931348623157e308", -math.inf, "float"),
        ("v is null and v is explicit null", math.nan, "double"),
    ],
)
def test_every_input_converts_a_value_in_the_same_way(text, value, kind):
    row = {"v": value}
    for events in (
        [row],
        [{"v": [value]}],
        pd.DataFrame([row]),
        pa.Table.from_pylist([row]),
        [{"v": np.array(value, "M8[us]" if value is LOCAL else None)}],
    ):
        assert answers(text, events) == [True]
    assert matches(
        parse_filter(text),
        from_avro(kind, int(value.replace(tzinfo=UTC).timestamp() * 10**6) if value is LOCAL else value),
    )


@pytest.mark.parametrize("end", ["2026-05-31", date(2026, 5, 31), np.datetime64("2026-05-31"), "2026-05-31Z"])
def test_a_date_in_not_after_lasts_to_its_end(end):
    record = {"filter": "a = 1", "not_before": "2026-05-31", "not_after": end}
    last, next_day = datetime(2026, 5, 31, 23, 59, 59, 999_999, UTC), datetime(2026, 6, 1, tzinfo=UTC)
    assert answers(record, [{"a": 1}], last) + answers(record, [{"a": 1}], next_day) == [True, False]


def test_the_last_date_of_the_calendar_is_an_end_in_any_zone():
    assert answers({"filter": "a = 1", "not_after": "9999-12-31-05:00"}, [{"a": 1}]) == [True]


def test_is_null_is_one_predicate_for_limits_weights_and_printing():
    matcher = Matcher(limits=Limits(leaves=2, depth=1, cost=1))
    matcher.add("all", "a is null and b is not null")
    matcher.add("some", "a is not null^2 or b is not null^3", mode="relaxed")
    assert [one.filter for one in matcher.subscriptions()] == [
        "a is null and b is not null",
        "a is not null^2 or b is not null^3",
    ]
    assert [(match.id, match.score) for match in matcher.match({"b": 1})] == [("some", 3), ("all", 0)]


def test_the_lists_of_pairs_that_pandas_makes_of_maps_are_records():
    texts = pa.map_(pa.string(), pa.string())
    maps = pa.array([[("k", "v")], [], None], texts).to_pandas().tolist()
    assert restore_maps(maps) == [{"k": "v"}, {}, None]
    nested = pa.array([{"m": [[(7, "v")]]}], pa.struct({"m": pa.list_(pa.map_(pa.int32(), pa.string()))}))
    assert restore_maps(nested.to_pandas().tolist()) == [{"m": [{"7": "v"}]}]
    assert restore_maps([[(7, 0.5)], [(7, 1)]]) == [{"7": 0.5}, {"7": 1}]
    assert restore_maps([[(10.0, 60.0)], []]) == [[(10.0, 60.0)], []]


def test_the_booleans_of_postgresql_pause_a_subscription():
    matcher = Matcher()
    matcher.add_many([{"id": cell, "filter": "a = 1", "paused": cell} for cell in "tf"])
    assert [match.id for match in matcher.match({"a": 1})] == ["f"]
