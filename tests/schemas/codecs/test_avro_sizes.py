"""The work on an Avro event is bounded by its size."""

import json
from io import BytesIO

import pytest

from tests.support.schemas.avro_records import body, record_of, rejection_of
from tests.support.schemas.event_bodies import encode_record
from tocsin.schemas.codecs import avro_counting
from tocsin.schemas.codecs.avro_codec import AvroEventDecoder
from tocsin.schemas.errors import TocsinError

NOTHING = record_of(("none", "null"), name="Nothing")
WITHOUT_BYTES = {"null": "null", "record": record_of(("a", NOTHING), ("b", "Nothing"), name="Pair")}


def holder_of(items, *fields):
    return record_of(("items", ["null", {"type": "array", "items": items}]), *fields)


@pytest.mark.parametrize("kind", WITHOUT_BYTES)
def test_a_few_items_without_bytes_are_read(kind):
    event = AvroEventDecoder(holder_of(WITHOUT_BYTES[kind]), adds_types=True).decode(b"\2\6\0")
    assert len(json.loads(encode_record(event))["items"]) == 3


@pytest.mark.parametrize(
    ("schema", "end"),
    [
        (holder_of("null"), b"\0"),
        (
            record_of(("first", record_of(name="Empty")), ("items", ["null", {"type": "array", "items": "Empty"}])),
            b"\0",
        ),
        (holder_of("null", ("next", ["null", "R"])), b"\0\0"),
    ],
    ids=["null", "named-record", "recursive"],
)
def test_an_array_cannot_claim_any_number_of_items(schema, end):
    assert rejection_of(AvroEventDecoder(schema).decode, b"\2" + body("long", 200_000) + end)[0] == "event.avro"


def test_a_fixed_of_size_0_is_an_item_without_bytes():
    schema = holder_of({"type": "fixed", "name": "Empty", "size": 0})
    decode = AvroEventDecoder(schema, adds_types=True).decode
    assert len(json.loads(encode_record(decode(b"\2\6\0")))["items"]) == 3
    assert rejection_of(decode, b"\2" + body("long", 200_000) + b"\0")[0] == "event.avro"


def doubled(levels):
    schema = record_of(name="L0")
    for level in range(1, levels + 1):
        schema = record_of(("a", schema), ("b", f"L{level - 1}"), name=f"L{level}")
    return schema


@pytest.mark.parametrize("others", [(), [("next", ["null", "R"])]], ids=["plain", "recursive"])
def test_empty_records_cannot_double_without_limit(others):
    end = b"\0" * len(others)
    assert AvroEventDecoder(record_of(("n", "int"), ("empty", doubled(8)), *others)).decode(b"\2" + end).attributes
    with pytest.raises(TocsinError, match="the record L9 has more than 1,000 values"):
        AvroEventDecoder(record_of(("n", "int"), ("empty", doubled(40)), *others))


@pytest.mark.core
def test_a_large_empty_record_counts_as_many_items(monkeypatch):
    monkeypatch.setattr(avro_counting, "_FREE_ITEMS", 100)
    decode = AvroEventDecoder(holder_of(doubled(6), ("numbers", {"type": "array", "items": "int"}))).decode
    assert decode(b"\2\6\0" + body({"type": "array", "items": "int"}, [1] * 500)).attributes
    assert rejection_of(decode, b"\2" + body("long", 100) + b"\0\0")[0] == "event.avro"


@pytest.mark.core
def test_the_limit_holds_when_fastavro_passes_the_argument_for_its_own():
    """fastavro 1.16 passes it, and the locked version does not."""
    decoder = avro_counting._CountingDecoder(BytesIO(body("long", 2**40)), 0)
    decoder.read_array_start()
    with pytest.raises(ValueError, match="its arrays claim more than 100,048 items"):
        list(decoder.iter_array(True))
