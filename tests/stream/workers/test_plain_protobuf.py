"""Protobuf from a descriptor set, and topics of different formats in one task."""

import json

import msgspec
import pyarrow as pa
import pytest

from tests.fuzz.draw_avro import varint
from tests.fuzz.draw_protobuf import tagged
from tests.fuzz.transcoding import compare
from tests.support.stream.binary_decodings import SHOP, descriptor_set, event_of
from tests.support.stream.worker_records import batch_of
from tests.support.stream.worker_tasks import task_for
from tocsin.schemas.codecs.protobuf.descriptor_set import load_message, select_message
from tocsin.schemas.codecs.protobuf.messages import has_attribute
from tocsin.schemas.errors import TocsinError, ValidationError
from tocsin.stream.base.config.settings import Settings
from tocsin.stream.records.decoding import Decoding, read_descriptor_set
from tocsin.stream.state.startup.config_checks import event_decoding
from tocsin.stream.tasks import rows
from tocsin.stream.workers.topic_dispatch import match_by_topic

ID = tagged(1, 0, b"\7")
NEW = tagged(9, 2, b"new")


def orders(format_="protobuf", text=SHOP):
    return Decoding(format_, descriptor_set=select_message(descriptor_set(text), "shop.Order"), message="shop.Order")


@pytest.mark.core
@pytest.mark.parametrize("format_", ["protobuf", "protobuf_delimited"])
def test_messages_are_compiled_even_with_the_fields_of_a_newer_producer(format_):
    values = [
        ID,
        b"",
        NEW + ID,
        tagged(1, 0, b"\0") + NEW,
        tagged(2, 2, NEW),
        ID + tagged(2, 2, tagged(1, 2, bytes(300))),
    ]
    if format_ == "protobuf_delimited":
        values = [varint(len(value)) + value for value in values]
    assert compare(orders(format_), [(value, []) for value in values]) == [False] * len(values)
    assert {name: event_of(orders(format_), values[2]).attributes[name] for name in ("id", "$type")} == {
        "id": (7,),
        "$type": ("shop.Order",),
    }


def test_a_new_value_of_a_closed_enum_is_no_wrong_type():
    text = """name: "shop.proto" package: "shop" syntax: "proto2"
        enum_type { name: "State" value { name: "NEW" number: 0 } }
        message_type { name: "Order" field { name: "state" number: 1 type: TYPE_ENUM type_name: ".shop.State" } }"""
    assert compare(orders(text=text), [(ID, [])]) == [True]


@pytest.mark.parametrize(
    ("format_", "value", "words"),
    [
        ("protobuf", tagged(1, 2, b"sku"), "another type than shop.Order.id; check the topic's message"),
        ("protobuf", ID + tagged(2, 2, ID), "another type than shop.Line.sku"),
        ("protobuf", NEW, "only unknown fields"),
        ("protobuf", b'{"id": 7}', 'use the format "json"'),
        ("protobuf", b"\0\0\0\0\1\0" + ID, 'use the format "protobuf_registry"'),
        ("protobuf", b"\2" + ID, 'try the format "protobuf_delimited"'),
        ("protobuf_delimited", ID, 'try the format "protobuf"'),
        ("protobuf_delimited", (b"\2" + ID) * 2, "not one message after its length"),
        ("protobuf_delimited", b"", "not one message after its length"),
    ],
)
def test_another_message_or_framing_is_rejected_with_a_remedy(format_, value, words):
    assert compare(orders(format_), [(value, [])]) == []
    with pytest.raises(ValidationError, match=words) as raised:
        event_of(orders(format_), value)
    assert raised.value.code == "event.protobuf"


@pytest.mark.parametrize(
    ("content", "message", "words"),
    [
        (b'syntax = "proto3";\nmessage Order {}\n', "Order", "not a binary descriptor set"),
        (b"", "Order", "not a binary descriptor set"),
        (descriptor_set(), "Order", "no message 'Order'; give a full name, like shop.Order"),
        (descriptor_set(), ".shop.Order", "give a full name, like shop.Order, or"),
        (descriptor_set(SHOP + 'dependency: "money.proto"'), "shop.Order", "it imports money.proto"),
        (descriptor_set(SHOP + 'dependency: "shop.proto"'), "shop.Order", "cannot be used"),
        (descriptor_set(SHOP.replace(".shop.Line", ".shop.Gone")), "shop.Order", "shop.Gone"),
    ],
    ids=["source", "empty", "name", "dot", "import", "cycle", "type"],
)
def test_an_unusable_schema_file_is_refused_with_the_command_that_makes_one(tmp_path, content, message, words):
    (tmp_path / "shop.desc").write_bytes(content)
    with pytest.raises(TocsinError, match=f"(?s){words}.*protoc --include_imports"):
        read_descriptor_set(tmp_path / "shop.desc", message)


def test_a_message_tells_which_names_its_events_can_have():
    descriptor = load_message(orders().descriptor_set, "shop.Order").DESCRIPTOR
    known, unknown = ["id", "lines", "lines.sku", "at", "more.a.b"], ["sku", "id.x", "lines.id", "at.seconds"]
    assert [name for name in known + unknown if has_attribute(descriptor, name)] == known


def test_each_topic_is_read_in_its_format_without_the_schema_file(tmp_path):
    (file := tmp_path / "shop.desc").write_bytes(descriptor_set())
    values = {"orders": ID, "web.v1": b'{"id": 7}', "lines": b"\3" + tagged(1, 2, b"a")}
    own = {"web.v1.format": "json", "lines.format": "protobuf_delimited"}
    own |= {"lines.schema_file": str(file), "lines.message": "shop.Line"}
    events = {"format": "protobuf", "schema_file": str(file), "message": "shop.Order", "by_topic": own}
    decoding = event_decoding(msgspec.convert({"topics": {"events": ",".join(values)}, "events": events}, Settings))
    file.unlink()
    task = task_for(tmp_path / "index", {"s": "id = 7 or sku = 'a'"}, 1)
    task = msgspec.structs.replace(task, topic=",".join(values), decoding=decoding, include_event=True)
    batches = [batch_of((None, value, [])).append_column("topic", pa.array([topic])) for topic, value in values.items()]
    found = map(json.loads, rows.values_of(list(match_by_topic(task, iter(batches))), rows.Kind.NOTIFICATION))
    assert {one["event"]["topic"]: one["event_body"] for one in found} == {
        "orders": {"id": 7, "lines": []},
        "web.v1": {"id": 7},
        "lines": {"sku": "a"},
    }
