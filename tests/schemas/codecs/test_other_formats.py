"""The rejection of a record that is not a JSON object names what it is, and a remedy."""

import gzip

import msgspec
import pytest

from tocsin.schemas.errors import ValidationError
from tocsin.stream.records.decoding import Decoding, event_decoder


def rejection(value, format_="json"):
    with pytest.raises(ValidationError) as caught:
        event_decoder(Decoding(format_))(value, None)
    return caught.value


@pytest.mark.parametrize("format_", ["json", "connect_json"])
@pytest.mark.parametrize(
    ("value", "code", "words"),
    [
        (b"\x08\x96\x01\x12\x04pump", "event.json", "Protobuf"),
        (b"\x0a\x7b\x12\x79" + b"x" * 121, "event.json", "Protobuf"),
        (b"\x0a\x82\x01" + b"\x12\x00" * 65, "event.utf8", "Protobuf"),
        (msgspec.msgpack.encode({"pump": 7}), "event.utf8", "MessagePack"),
        (gzip.compress(b"{}", mtime=0), "event.json", "gzip"),
        ('{"a": 1}'.encode("utf-16"), "event.utf8", "UTF-16"),
        (b"\x89PNG\r\n\x1a\n", "event.utf8", "it is binary"),
        (b"<order/>", "event.json", "XML"),
        (b"cpu,host=a load=0.5", "event.json", 'events.format to "bytes"'),
        ('{"city": "Köln"}'.encode("latin-1"), "event.utf8", "encode it as UTF-8"),
        (b'{"a": 1,}', "event.json", "trailing comma"),
    ],
)
def test_another_format_is_named(value, code, words, format_):
    error = rejection(value, format_)
    assert error.code == code
    assert words in error.message


@pytest.mark.parametrize(
    ("value", "words"),
    [
        (b"null", "delete.tombstone.handling.mode=rewrite"),
        (rb'"{\"id\": 1}"', "table.expand.json.payload=true"),
        (b"[{}]", "send each item"),
        (b"21.5", "wrap it"),
    ],
)
def test_json_that_is_not_an_object_gets_a_remedy(value, words):
    error = rejection(value)
    assert error.code == "event.not_object"
    assert words in error.message
