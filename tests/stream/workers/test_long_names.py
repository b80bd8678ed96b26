"""An event with a name that no filter can write matches by its other fields, alike in every format."""

import io
import json
import tracemalloc

import fastavro
import msgspec
import pandas as pd
import pytest
from google.protobuf import json_format

from tests.support.index.answers import ask_matcher, assert_answers, assert_matches_like_the_oracle, snapshot_of
from tests.support.schemas.connect_rows import envelope
from tests.support.stream.binary_decodings import descriptor_set, event_of, plain
from tests.support.stream.worker_records import batch_of, records
from tests.support.stream.worker_tasks import matched, run, task_for
from tocsin import Matcher
from tocsin.index.api.projection import projection_of
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.codecs.protobuf.descriptor_set import load_message, select_message
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.limits import DEFAULT_LIMITS, Limits
from tocsin.schemas.long_names import longest_name
from tocsin.schemas.records import Subscription
from tocsin.schemas.semantics.reference import oracle
from tocsin.stream.records.decoding import Decoding
from tocsin.stream.workers.event_batch import decode_batch

LONGEST = longest_name(DEFAULT_LIMITS)
START = "more." + "u" * 251
"""The longest name that a filter can write. It is the start of the long ones."""

ANSWERS = {
    "id = 1": True,
    "id = 2": False,
    "* = 'one' and * = 'two'": True,
    "more.* = 'one' and more.short.* = 'two'": True,
    "more.short.* = 'one'": False,
    f"{START} = 'one'": False,
    f"{START} exists or {START}.* = 'one'": False,
    "any more where (* = 'one')": True,
    "any more where (short.* = 'one')": False,
    "more.short is distinct from field(more.twin)": True,
}


def event_with(length):
    key = "u" * length
    return {"id": 1, "more": {key: {"a": "one"}, "short": {key + "a": {"a": "two"}}, "twin": {key + "b": {"a": "two"}}}}


def as_avro(event):
    text = {"type": "map", "values": "string"}
    more = {"type": "map", "values": {"type": "map", "values": ["string", text]}}
    schema = {"type": "record", "name": "E", "fields": [{"name": "id", "type": "long"}, {"name": "more", "type": more}]}
    fastavro.schemaless_writer(out := io.BytesIO(), schema, event)
    return plain(schema), out.getvalue()


def as_protobuf(event):
    files = select_message(descriptor_set(), "shop.Order")
    message = json_format.ParseDict(event, load_message(files, "shop.Order")())
    return Decoding("protobuf", descriptor_set=files, message="shop.Order"), message.SerializeToString()


def as_connect(event):
    def map_of(values):
        return {"type": "map", "keys": {"type": "string"}, "values": values}

    text = map_of({"type": "string"})
    members = [(map_of(text) if name in ("short", "twin") else text) | {"field": name} for name in event["more"]]
    fields = [{"field": "id", "type": "int32"}, {"field": "more", "type": "struct", "fields": members}]
    return Decoding("connect_json"), envelope({"type": "struct", "name": "E", "fields": fields}, event)


def as_json(event):
    return Decoding(), json.dumps(event).encode()


@pytest.fixture(scope="module")
def task(tmp_path_factory):
    return task_for(tmp_path_factory.mktemp("index"), {"any": "id = 1"}, 1)


@pytest.mark.parametrize("length", [300, 5_000])
@pytest.mark.parametrize("encode", [as_json, as_avro, as_protobuf, as_connect])
def test_every_format_matches_by_the_other_fields_and_by_any_field(task, encode, length):
    how, value = encode(event_with(length))
    task = msgspec.structs.replace(task, decoding=how)
    for text, expected in ANSWERS.items():
        subscriptions = [Subscription("s", parse_filter(text))]
        snapshot = snapshot_of(subscriptions)
        block = decode_batch(task, records((None, value)), projection_of(snapshot)).block
        assert assert_matches_like_the_oracle(snapshot, subscriptions, block, [event_of(how, value)]) == expected, text


@pytest.mark.parametrize("length", [300, 5_000])
def test_a_matcher_reads_them_in_a_dict_and_in_a_table(length):
    assert_answers(ANSWERS, ask_matcher(ANSWERS, event_with(length)))
    matcher = Matcher()
    matcher.add("s", "id = 1 and * = 'one'")
    assert [len(found) for found in matcher.match_many(pd.DataFrame([{"id": 1, "u" * length: "one"}]))] == [1]


def test_a_header_can_have_any_name(tmp_path):
    task = task_for(tmp_path, {"s": "\"$headers\".* = 'one'"}, 1)
    assert matched(run(task, batch_of((None, {"id": 1}, [("u." * 100_000, b"one")]))), 1) == [["s"]]


@pytest.mark.parametrize("levels", [1, 3, 5])
def test_the_names_of_nested_elements_may_add_up_to_more_than_the_limit(levels):
    name = "n" * 256
    text = f"{name} = 1"
    event = {name: 1}
    for _ in range(levels):
        text = f"any {name} where ({text})"
        event = {name: [event]}
    matcher = Matcher()
    matcher.add_many({"has": text, "lacks": f"not ({text})"})
    assert [match.id for match in matcher.match(event)] == ["has"]


def test_a_lowered_limit_hides_no_name_from_a_stored_filter():
    event = decode_event(json.dumps({"n" * 256: 1}).encode(), limits=Limits(attribute_length=3))
    assert oracle.matches(parse_filter("n" * 256 + " = 1"), event)


def test_a_cut_name_is_no_whole_one_and_has_any_number_of_values():
    whole = "n" * LONGEST
    fields = {whole: 0, whole + "x": {str(n): n for n in range(1, 9)}}
    event = decode_event(json.dumps(fields).encode(), limits=Limits(list_length=2))
    assert sorted(event.attributes.values()) == [(0,), tuple(range(1, 9))]
    assert event.attributes[whole] == (0,)
    with pytest.raises(ValidationError, match="deeper than 3 levels"):
        decode_event(json.dumps({whole * 2: {"b": [{}]}}).encode(), limits=Limits(depth=3))


@pytest.mark.parametrize(("length", "weights"), [(300, [(2.0,)]), (5_000, [])])
def test_weights_may_be_nested_below_a_long_name(length, weights):
    key = "u" * length
    value = json.dumps({key: {"a": {"b": 1}}, "$weights": {key: {"a": {"b": 2}}}}).encode()
    assert list(decode_event(value).weights.values()) == weights


def test_the_fields_below_a_long_name_do_not_copy_it():
    event = {"id": 1, "more": [{"u." * 50_000: {str(n): n for n in range(10_000)}}]}
    answers = {"* = 9999": True, "more.* = 9999": True, "any more where (* = 9999)": True}
    ask_matcher(answers, event_with(5_000))  # loads the kernels
    tracemalloc.start()
    try:
        assert_answers(answers, ask_matcher(answers, event))
        assert tracemalloc.get_traced_memory()[1] < 50 << 20
    finally:
        tracemalloc.stop()


def test_a_long_dotted_name_in_a_table_takes_little_memory():
    matcher = Matcher()
    matcher.add("s", "a.b = 1")
    table = pd.DataFrame({"a": [{"b": 1, "u." * 20_000: 1}]})
    matcher.match_many(table.iloc[:0])
    tracemalloc.start()
    try:
        assert [len(found) for found in matcher.match_many(table)] == [1]
        assert tracemalloc.get_traced_memory()[1] < 100 << 20
    finally:
        tracemalloc.stop()
