"""Decodings of Avro and Protobuf events, with a schema registry in memory or without one."""

import base64
import json

import pytest
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from google.protobuf import descriptor_pb2, text_format

from tocsin.schemas.codecs.avro_codec import add_registry_prefix
from tocsin.stream.kafka.formats import decoding
from tocsin.stream.kafka.formats.decoding import Decoding


@pytest.fixture
def register(monkeypatch, request):
    """Return a function that takes an Avro schema or a descriptor's text, and returns its decoding and its prefix."""
    registry = SchemaRegistryClient.new_client({"url": "mock://"})
    monkeypatch.setattr(decoding, "_registry", lambda how: None if how.format == "avro" else registry)

    def add(schema):
        if isinstance(schema, str):
            file = text_format.Parse(schema, descriptor_pb2.FileDescriptorProto())
            format_, entry = "protobuf", Schema(base64.b64encode(file.SerializeToString()).decode(), "PROTOBUF")
        else:
            format_, entry = "avro", Schema(json.dumps(schema), "AVRO")
        how = Decoding(f"{format_}_registry", registry=(("url", request.node.name),))  # decoders are cached by it
        return how, add_registry_prefix(registry.register_schema("orders-value", entry), b"")

    return add


def plain(schema):
    return Decoding("avro", json.dumps(schema))


def event_of(how, value):
    return decoding.event_decoder(how)(value, 0)
