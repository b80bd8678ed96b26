"""Writes values as the input of the filter parser and the JSON decoders."""

import json
from typing import Any


def literal(text):
    return "'" + text.replace("'", "''") + "'"


def encoded(record: Any) -> bytes:
    return record if isinstance(record, bytes) else json.dumps(record).encode()
