"""An envelope of Kafka Connect decodes to the event that the same row gives in Avro."""

import json
import random

import pytest

from tests.support.schemas import connect_rows as rows
from tests.support.schemas.connect_rows import envelope
from tests.support.schemas.event_bodies import encode_record
from tocsin.schemas.codecs.avro_codec import AvroEventDecoder
from tocsin.schemas.codecs.connect import envelope as envelopes
from tocsin.schemas.codecs.connect.event_decoder import decode_connect_event
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.functions.structure import are_distinct
from tocsin.schemas.limits import Limits

PRICE = rows.struct_of("shop.Price", total=rows.decimal(2)).connect


def exact(event):
    """Return the body of a notification. Floats keep the digits that were sent, so they are left out."""
    body = json.loads(encode_record(event), parse_float=str)
    row = body.get("after", body) or {}
    return {name: value for name, value in row.items() if name not in ("single", "double", "numeric")}


@pytest.mark.parametrize("column", [rows.CHANGE, rows.WITH_ENTRIES], ids=["change", "entries"])
def test_each_value_is_that_of_avro(column):
    avro, draw = AvroEventDecoder(rows.avro_schema(column), adds_types=True), random.Random(0)
    for _ in range(150):
        text, binary = rows.draw_records(column, draw)
        got, expected = decode_connect_event(text), avro.decode(binary)
        assert repr(sorted(got.attributes.items())) == repr(sorted(expected.attributes.items()))
        assert not are_distinct([got.document()], [expected.document()])
        assert exact(got) == exact(expected)


@pytest.mark.parametrize(
    ("total", "value", "body"),
    [
        ("AdTy", 1200.5, "1200.50"),
        ("/w==", -0.01, "-0.01"),
        (rows.Digits("1200.50"), 1200.5, "1200.50"),
        (rows.Digits("9007199254740993.00"), 9007199254740993, "9007199254740993.00"),
        ("not Base64", "not Base64", '"not Base64"'),
    ],
)
def test_a_decimal_is_a_number_and_keeps_its_digits_in_the_body(total, value, body):
    event = decode_connect_event(envelope(PRICE, {"total": total}))
    assert event.attributes["total"] == (value,)
    assert encode_record(event).decode() == f'{{"total":{body}}}'


def test_a_null_stays_null_whatever_the_default():
    schema = {"type": "struct", "fields": [{"field": "a", "type": "string", "optional": True, "default": "x"}]}
    event = decode_connect_event(envelope(schema, {"a": None}))
    assert "a" not in event.attributes
    assert event.attributes["$type"] == ("io.confluent.connect.avro.ConnectDefault",)


def test_a_union_is_the_value_of_its_branch():
    branches = {"string": rows.optional(rows.TEXT), "bytes": rows.optional(rows.decimal(2))}
    schema = rows.struct_of("R", a=rows.optional(rows.struct_of("io.confluent.connect.avro.Union", **branches)))
    assert decode_connect_event(envelope(schema.connect, {"a": {"string": None, "bytes": "ZA=="}})).attributes["a"] == (
        1,
    )


@pytest.mark.parametrize(
    "text", [b'{"schema":null,"payload":{"a":1}}', b' { "payload" : {"a": 1, "b": NaN} ,\n"schema" : null } ']
)
def test_a_payload_without_a_schema_is_plain_json(text):
    assert decode_connect_event(text).attributes == {"a": (1,)}
    assert not envelopes.has_null_payload(text)


@pytest.mark.parametrize("text", [envelope(PRICE, None), b'{"payload": null, "schema": {"type": "string"}}'])
def test_a_null_payload_is_a_tombstone(text):
    assert envelopes.has_null_payload(text)
    with pytest.raises(ValidationError, match="tombstone"):
        decode_connect_event(text)


@pytest.mark.parametrize(
    ("text", "code", "words"),
    [
        (b'{"total": 5}', "event.envelope", 'events.format to "json"'),
        (b'{"schema": null, "payload": null, "id": 5}', "event.envelope", 'events.format to "json"'),
        (b"null", "event.envelope", 'events.format to "json"'),
        (envelope("order.v2", None), "event.envelope", "has no type"),
        (envelope({"type": "object"}, {}), "event.envelope", "not a type of Kafka Connect"),
        (envelope({"type": "struct", "fields": [3]}, {}), "event.envelope", "a struct needs"),
        (envelope({"type": "bytes", "name": rows.CONNECT + "Decimal"}, {}), "event.envelope", "scale"),
        (
            b'{"schema":%b,"payload":{}}' % (b'{"type":"array","items":' * 200 + b"null" + b"}" * 200),
            "event.envelope",
            "deeper",
        ),
        (envelope({"type": "string"}, '{"id": 3}'), "event.not_object", "table.expand.json.payload=true"),
        (envelope(PRICE, {})[:-1], "event.json", "unexpected end"),
        (b"", "event.empty", "empty"),
    ],
    ids=lambda value: "" if isinstance(value, bytes) else None,
)
def test_a_rejection_names_its_cause(text, code, words):
    with pytest.raises(ValidationError, match=words) as caught:
        decode_connect_event(text)
    assert caught.value.code == code
    assert not envelopes.has_null_payload(text)


def test_the_size_limit_includes_the_schema():
    with pytest.raises(ValidationError, match="record_bytes"):
        decode_connect_event(envelope(PRICE, {}), limits=Limits(record_bytes=100))


def test_a_schema_is_interpreted_once_and_the_cache_is_bounded():
    def schema(number):
        return json.dumps({"type": "string", "doc": f"{number}".ljust(envelopes.CACHED_SCHEMA_BYTES // 4)}).encode()

    first = envelopes.schema_of(schema(0))
    assert envelopes.schema_of(schema(0)) is first
    for number in range(1, 6):
        envelopes.schema_of(schema(number))
    assert envelopes.schema_of(schema(0)) is not first


@pytest.mark.parametrize("other", ["1e-99999999999999999999", str(10**400), "1e999", "NaN"], ids=len)
def test_a_long_decimal_does_not_change_how_another_number_is_read(other):
    others = {"other": rows.Digits(other)}
    short, long = (
        decode_connect_event(envelope(PRICE, {"total": rows.Digits(total)} | others)).attributes
        for total in ("1.00", "9007199254740993.00")
    )
    assert long == short | {"total": (9007199254740993,)}


def test_an_error_in_the_payload_has_its_place_in_the_record():
    text = envelope(PRICE, {"note": "?"}).replace(b"?", b"\xe9")
    with pytest.raises(ValidationError, match="UTF-8") as caught:
        decode_connect_event(text)
    assert caught.value.path == f"byte {text.index(0xE9)}"


def test_a_long_type_name_is_rejected_because_each_element_would_copy_it():
    with pytest.raises(ValidationError, match="name of a struct"):
        decode_connect_event(envelope(PRICE | {"name": "n" * 1000}, {}))


def test_a_struct_costs_no_more_than_the_fields_that_it_has():
    """Visiting each field of the schema for each element would take minutes."""
    wide = rows.struct_of("Wide", **{f"f{number}": rows.COLUMNS["blob"] for number in range(15_000)})
    schema = rows.struct_of("R", items=rows.array_of(wide)).connect
    text = envelope(schema, {"items": [{}] * 150_000 + [{"f7": "YQ==", "other": "YQ=="}]})
    attributes = decode_connect_event(text).attributes
    assert (attributes["items.f7"], attributes["items.other"]) == (("a",), ("YQ==",))
