"""The registry client against Apicurio, which has neither GUIDs nor serialized Protobuf schemas."""

import json
from uuid import uuid4

import pytest
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient

from tests.support.schemas.avro_records import body, record_of
from tests.support.stream.apicurio import running_apicurio
from tocsin import TocsinError, ValidationError
from tocsin.schemas.codecs.protobuf.event_decoder import ProtobufEventDecoder
from tocsin.schemas.codecs.registry.framing import add_registry_prefix
from tocsin.schemas.codecs.registry.lookup import RegistryUnavailable, SchemaCache
from tocsin.schemas.functions.record_types import is_type_attribute, without_markers
from tocsin.stream.records.decoding import Decoding, event_decoder
from tocsin.stream.records.registry import RegistryClient

pytestmark = pytest.mark.exhaustive

SCHEMA = record_of(("b", "long"))
PATIENT = {"timeout": "60"}


@pytest.fixture(scope="module")
def url(tmp_path_factory):
    with running_apicurio(tmp_path_factory.mktemp("apicurio") / "log") as url:
        yield url


def client_of(url):
    return RegistryClient({"url": url, **PATIENT}, "events")


def decode(url, value):
    decoding = Decoding("avro_registry", registry=(("url", url), *PATIENT.items())).of_topic("events")
    attributes = without_markers(event_decoder(decoding)(value, 0).attributes)
    return {name: values for name, values in attributes.items() if not is_type_attribute(name)}


def test_a_schema_is_registered_once_and_decodes_its_records(url):
    id_ = client_of(url).register("events-value", json.dumps(SCHEMA))
    assert client_of(url).register("events-value", json.dumps(SCHEMA)) == id_
    assert decode(url, add_registry_prefix(id_, body(SCHEMA, {"b": 9}))) == {"b": (9,)}


def test_a_schema_can_refer_to_another(url):
    producer = SchemaRegistryClient({"url": url, "timeout": 60})
    inner = SCHEMA | {"name": "Inner"}
    producer.register_schema("inner", Schema(json.dumps(inner), "AVRO"))
    outer = Schema(json.dumps(record_of(("a", "Inner"))), "AVRO", [SchemaReference("Inner", "inner", 1)])
    value = add_registry_prefix(producer.register_schema("outer", outer), body(SCHEMA, {"b": 9}))
    assert decode(url, value) == {"a.b": (9,)}


def test_an_incompatible_schema_is_rejected_for_good(url):
    client_of(url).register("strict-value", json.dumps(SCHEMA))
    SchemaRegistryClient({"url": url, "timeout": 60}).set_compatibility("strict-value", "BACKWARD")
    with pytest.raises(TocsinError, match="rejected the notification schema"):
        client_of(url).register("strict-value", json.dumps(record_of(("c", "string"))))


@pytest.mark.parametrize("schema_id", [999_999, uuid4()], ids=["id", "guid"])
def test_an_unknown_schema_is_a_dead_letter_and_a_wrong_path_an_outage(url, schema_id):
    with pytest.raises(ValidationError) as raised:
        SchemaCache(client_of(url), "AVRO", dict).get(schema_id)
    assert raised.value.code == "registry.schema_unknown"
    with pytest.raises(RegistryUnavailable, match=r"registry\.url"):
        SchemaCache(client_of(url.replace("v6", "v5")), "AVRO", dict).get(schema_id)


def test_a_protobuf_event_is_a_dead_letter_that_names_the_limit(url):
    schema = Schema('syntax = "proto3"; message M { int32 b = 1; }', "PROTOBUF")
    id_ = SchemaRegistryClient({"url": url, "timeout": 60}).register_schema("messages-value", schema)
    with pytest.raises(ValidationError, match="must support format=serialized") as raised:
        ProtobufEventDecoder(client_of(url)).decode(add_registry_prefix(id_, b"\0\x08\x09"))
    assert raised.value.code == "registry.schema_invalid"
