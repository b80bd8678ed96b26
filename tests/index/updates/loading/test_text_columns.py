"""A column of strings is encoded to the same bytes as each string alone."""

import msgspec
import pytest

from tocsin.index.primitives.columns.joined_rows import join
from tocsin.index.updates.loading.text_columns import json_contents, msgpack_texts, utf8_rows

UNUSUAL = [
    "",
    "é",
    "\U0001f600",
    "\u2028",
    "é" * 16,
    "é" * 128,
    *("x" * length for length in (31, 32, 255, 256, 70_000)),
]


@pytest.mark.parametrize("texts", [UNUSUAL, list(map(chr, range(128)))], ids=["lengths", "ASCII"])
def test_every_encoding_equals_that_of_single_strings(texts):
    for column in (column for text in texts for column in ([text], ["a", text, "bc"], [text, text])):
        assert utf8_rows(column).to_list() == [text.encode() for text in column]
        assert join(*msgpack_texts(column)).to_list() == list(map(msgspec.msgpack.encode, column))
        assert join(b'"', *json_contents(column), b'"').to_list() == list(map(msgspec.json.encode, column))
