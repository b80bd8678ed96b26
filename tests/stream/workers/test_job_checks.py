"""An indexing task rejects the text and the imported queries that the clients reject, and takes a tree as it is."""

import json
import sys
from functools import partial

import msgspec
import pyarrow as pa
import pytest

from tests.support.schemas.avro_records import write_record
from tests.support.schemas.avro_subscriptions import SUBSCRIPTION_SCHEMA
from tocsin import parse_filter
from tocsin.schemas.records import DeadLetter
from tocsin.stream.records.decoding import Decoding
from tocsin.stream.tasks import rows
from tocsin.stream.tasks.spool import SpoolPlan
from tocsin.stream.workers.indexer import IndexTask, index_records

pytestmark = pytest.mark.core

ENCODERS = {"json": msgspec.json.encode, "avro": partial(write_record, SUBSCRIPTION_SCHEMA)}


def index(folder, records, format_="json"):
    """Return the reason of each dead letter by id, and the ids that the driver may still accept as repeats."""
    count = len(records)
    columns = {"key": [id_.encode() for id_ in records], "value": list(map(ENCODERS[format_], records.values()))}
    columns |= {"partition": [0] * count, "offset": range(count)}
    task = IndexTask(str(folder), "subscriptions", Decoding(format_), SpoolPlan(str(folder), sys.maxsize))
    results = list(index_records(task, iter([pa.record_batch(columns)])))
    found = [row for batch in results for row in zip(*batch.to_pydict().values(), strict=True)]
    letters = [msgspec.msgpack.decode(one, type=DeadLetter) for kind, _, one in found if kind == rows.Kind.DEAD_LETTER]
    writes = {key.decode() for kind, key, _ in found if kind == rows.Kind.REJECTED_WRITE}
    return {letter.key.decode(): letter.reason for letter in letters}, writes


@pytest.mark.parametrize("format_", ENCODERS)
def test_each_field_with_text_or_a_query_is_checked(tmp_path, format_):
    def as_field(value):
        return value if format_ == "json" else json.dumps(value)

    wrong = "lower(a) = 'X'"
    policy = as_field({"on_change": True, "until": wrong})
    records = {
        "filter": {"filter": wrong},
        "number": {"filter": "zip = 01067"},
        "scope": {"event_pattern": '{"a": [1]}', "scope": wrong},
        "until": {"filter": "a = 1", "alert": policy},
        "kql": {"bool_query": json.dumps({"query_string": {"query": "not level:debug"}})},
        "tree": {"expression": as_field(parse_filter(wrong)), "scope": wrong, "alert": policy},
        "warning": {"filter": "items.0.sku = 'k' and a > 5 and not a > 3"},
    }
    expected = dict.fromkeys(("filter", "scope", "until"), "value.impossible")
    expected |= {"number": "filter.syntax", "kql": "import.unsupported"}
    assert index(tmp_path, records, format_) == (expected, expected.keys())


@pytest.mark.parametrize(
    ("shape", "wrong"),
    [
        ("lower(a) = 'n{}'", "lower(a) = 'N1'"),
        ("upper(a) in ('N{0}', 'M{0}')", "upper(a) in ('N1', 'm1')"),
        ("words(a) starts with 'w{}'", "words(a) starts with 'W1'"),
        ("a % 1000 = {} and b = 1", "a % 1000 = 1001 and b = 1"),
        ("upper(a) contains 'N{}'", "upper(a) contains 'n1'"),
        ("unaccent(a) = 'n{}'", "unaccent(a) = 'é1'"),
        ("words(a) = 'w{}'", "words(a) = 'e-mail'"),
        ("substring(a, 1, 3) = 'n{}'", "substring(a, 1, 3) = 'n123'"),
        ("length(a) = {}.0", "length(a) = 50.5"),
        ("zip = 1{}", "zip = 01067"),
        ("price in (250,1{:02})", "price in (250,000)"),
        ("level >= 'v{}'", "level >= 'error'"),
        ("took > 'x{}'", "took > '2s'"),
        ("error != 'e{}'", "error != ''"),
    ],
)
@pytest.mark.parametrize("field", ["filter", "scope"])
def test_mistakes_among_many_records_of_their_shape_are_rejected(tmp_path, field, shape, wrong):
    texts = {f"s{n}": shape.format(n) for n in range(1, 100)}
    mistaken = {f"wrong{n}": wrong for n in range(40)}
    for chosen in (texts | {"s77": wrong}, texts | mistaken, mistaken | texts):
        rejected, _ = index(tmp_path, {id_: {"filter": "x = 1", field: text} for id_, text in chosen.items()})
        assert rejected.keys() == {id_ for id_, text in chosen.items() if text == wrong}
