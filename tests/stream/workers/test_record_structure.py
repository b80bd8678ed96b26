"""Predicates on a record's structure give the same answers in the oracle, in `Matcher` and in the worker."""

import json
from decimal import Decimal

import msgspec
import pytest

from tests.support.index.answers import ask_matcher, ask_oracle, assert_answers
from tests.support.schemas.avro_records import body, record_of
from tests.support.stream.worker_records import batch_of
from tests.support.stream.worker_tasks import matched, run, task_for
from tocsin import Matcher
from tocsin.schemas.codecs.avro_codec import AvroEventDecoder
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.functions import structure
from tocsin.stream.records.decoding import Decoding
from tocsin.stream.records.record_headers import with_metadata


def ask_worker(answers, root, record, decoding=None):
    task = task_for(root, {text: text for text in answers}, 1)
    return matched(run(msgspec.structs.replace(task, decoding=decoding or Decoding()), batch_of(record)), 1)[0]


METADATA = {
    '"$headers.tenant" is distinct from field(tenant)': False,
    '"$key" is distinct from field(id)': False,
    '"$topic" is distinct from field(topic)': False,
    '"$key" is distinct from field(ids)': True,
    '"$headers.retry" is distinct from field(retries)': False,
    '"$headers" is distinct from field(copy)': False,
    '"$headers.trace" is distinct from field(trace)': False,
    'count("$headers.retry") = 3': True,
    'count("$headers.tenant") = 1 and count("$headers.empty") = 0': True,
    'count("$key") = 1 and count("$topic") = 1 and count("$headers") = 1': True,
    '"$headers" is object and "$headers.trace" is object and "$key" is not object': True,
    '"$headers.empty" is explicit null': False,
    "any \"$headers\" where (tenant = 'acme' and count(retry) = 3)": True,
    "any \"$headers.retry\" where (@ = '1' and count(@) = 1)": True,
    "any \"$key\" where (@ = 'k1')": True,
    '"$headers.at" within 1 km of (60, 10)': True,
}


@pytest.mark.parametrize("end", [b"}", b', "id": "k1"}'], ids=["scanned", "parsed"])
def test_the_key_topic_and_headers_have_the_structure_of_fields(tmp_path, end):
    headers = [("tenant", b"acme"), *[("retry", b"1")] * 3, ("empty", None), ("trace.id", b"7"), ("at", b"60,10")]
    as_fields = {"tenant": "acme", "retry": ["1"] * 3, "trace.id": "7", "at": "60,10"}
    fields = {"tenant": "acme", "id": "k1", "ids": ["k1"], "topic": "orders", "retries": ["1"] * 3}
    fields |= {"copy": as_fields, "trace": {"id": "7"}}
    value = json.dumps(fields).encode()[:-1] + end
    assert_answers(METADATA, ask_worker(METADATA, tmp_path, (b"k1", value, headers)))
    assert_answers(METADATA, ask_oracle(METADATA, with_metadata(decode_event(value), "orders", b"k1", headers)))
    assert_answers(METADATA, ask_matcher(METADATA, fields | {"$key": "k1", "$topic": "orders", "$headers": as_fields}))


TWO_VALUES = {
    "count(id) = 1": True,
    "count(id) + 1 = 2": True,
    "count(ids) = 2": True,
    "count(rows.id) = 2": True,
    "any rows where (count(id) = 1)": True,
    "any id where (length(@) > 9 and @ > 1e18 and count(@) = 1)": True,
    "any ids where (not length(@) > 9)": False,
    "id is distinct from field(same)": False,
    "id is distinct from field(next)": True,
    "ids is distinct from field(id)": True,
}


def two_values(number):
    return {"id": number, "same": number, "next": number + 1, "ids": [number] * 2, "rows": [{"id": number}] * 2}


def test_an_integer_beyond_64_bits_is_one_item(tmp_path):
    answers = TWO_VALUES | {"id is distinct from field(pair)": True}
    fields = two_values(2**63) | {"pair": [str(2**63), 2.0**63]}
    assert_answers(answers, ask_oracle(answers, decode_event(json.dumps(fields).encode())))
    assert_answers(answers, ask_matcher(answers, fields))
    assert_answers(answers, ask_worker(answers, tmp_path, (None, fields, None)))


@pytest.mark.parametrize(
    ("kind", "number"),
    [
        ({"type": "long", "logicalType": "timestamp-nanos"}, 2 * 10**18),
        ({"type": "long", "logicalType": "local-timestamp-nanos"}, 2 * 10**18),
        ({"type": "bytes", "logicalType": "decimal", "precision": 30}, 2**70),
    ],
    ids=["nanos", "local nanos", "decimal"],
)
def test_an_avro_value_with_two_forms_is_one_item(tmp_path, kind, number):
    def schema_of(item):
        rows = {"type": "array", "items": record_of(("id", item), name="Row")}
        ids, large = {"type": "array", "items": item}, {"type": "bytes", "logicalType": "decimal", "precision": 30}
        return record_of(("id", item), ("same", item), ("next", item), ("ids", ids), ("rows", rows), ("large", large))

    fields = two_values(Decimal(number) if kind["type"] == "bytes" else number) | {"large": Decimal(2**70)}
    schema, value = schema_of(kind), body(schema_of(kind if kind["type"] == "bytes" else "long"), fields)
    assert_answers(TWO_VALUES, ask_oracle(TWO_VALUES, AvroEventDecoder(schema).decode(value)))
    decoding = Decoding("avro", schema if isinstance(schema, str) else json.dumps(schema))
    assert_answers(TWO_VALUES, ask_worker(TWO_VALUES, tmp_path, (None, value, None), decoding))


DOTTED = {
    "any a.b where (x = 1 and y.z = 2)": True,
    "any a where (any b where (x = 1 and y.z = 2))": True,
    "count(a.b) = 1 and count(a.b.y) = 1": True,
    "a.b is distinct from field(nested)": False,
    "a.b is distinct from field(other)": True,
}


@pytest.mark.parametrize(
    "fields",
    [
        {"a.b": {"x": 1}, "a.b.y.z": 2},
        {"a.b.y": {"z": 2}, "a.b": {"x": 1}},
        {"a": [], "a.b": {"x": 1, "y": {}}, "a.b.y.z": 2},
        {"a": {"b.x": 1}, "a.b": {"y.z": 2}},
        {"a.b.x": 1, "a.b.y.z": 2},
    ],
    ids=json.dumps,
)
def test_a_dot_in_a_name_is_nesting_at_any_depth(tmp_path, fields):
    fields = fields | {"nested": {"x": 1, "y": {"z": 2}}, "other": {"x": 1, "y": {"z": 3}}}
    assert_answers(DOTTED, ask_oracle(DOTTED, decode_event(json.dumps(fields).encode())))
    assert_answers(DOTTED, ask_matcher(DOTTED, fields))
    assert_answers(DOTTED, ask_worker(DOTTED, tmp_path, (None, fields, None)))


@pytest.mark.parametrize(
    "template", ["count(f{n}) = 2", "count(f{n}) % 5 = 2", "f{n} is distinct from field(g{n})"], ids=str
)
@pytest.mark.parametrize("odd", ['"f0.x": null', '"f0": [], "f0": []'], ids=["dotted", "duplicate"])
def test_a_parsed_event_is_walked_once_for_all_paths(monkeypatch, template, odd):
    matcher = Matcher()
    matcher.add_many({str(n): template.format(n=n) for n in range(1, 50)} | {"0": template.format(n=0) + " and y = 1"})
    walked, list_members = [], structure._list_members
    monkeypatch.setattr(structure, "_list_members", lambda fields: walked.append(fields) or list_members(fields))
    events = [f'{{{odd}, "y": 1, "f{n}": [1, 1], "f9": 1, "g9": 1}}' for n in (3, 4)]
    found = matcher.match_many([events[0], '{"f5": [1, 2]}', events[1]])
    assert [{match.id for match in matches} - {"0"} for matches in found] == [{"3"}, {"5"}, {"4"}]
    assert len(walked) == 2
