"""Converting a pattern field by field through the cache gives the same trees and errors as converting it whole."""

import json
import random

import pytest

from tocsin.schemas.codecs import wire_subscription
from tocsin.schemas.codecs.json_codec import decode_subscription, encode_subscription
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.limits import DEFAULT_LIMITS, Limits

LISTS = [[1], [1.0], [True], ["1", None], [{"exists": False}], [{"exists": True}], [{"anything-but": "x"}], [], [2**70]]


def draw_pattern(rng, depth=0):
    def value(name):
        if name == "$or":
            return [draw_pattern(rng, depth + 1) for _ in range(2)]
        return draw_pattern(rng, depth + 1) if depth < 2 and rng.random() < 0.3 else rng.choice(LISTS[:7] * 5 + LISTS)

    names = ["a", "b", "c", "d", "a.b", "$or"][: 5 if depth > 1 else 6]
    return {name: value(name) for name in rng.sample(names, rng.randint(1, 3))}


def decode(record, limits):
    try:
        return encode_subscription(decode_subscription("s", json.dumps(record).encode(), limits))
    except ValidationError as error:
        return error.code, error.message, error.path


@pytest.mark.parametrize("limits", [DEFAULT_LIMITS, Limits(leaves=4), Limits(depth=2), Limits(cost=2)])
def test_the_cache_changes_no_tree_and_no_error(limits, monkeypatch):
    rng = random.Random(1)
    options = [{}, {"dialect": "sns"}, {"dialect": ""}, {"mode": "relaxed"}, {"priority": 3}]
    records = [{"event_pattern": rng.choice([dict, json.dumps])(draw_pattern(rng))} for _ in range(200)]
    records = [record | rng.choice(options) for record in records]
    cached = [decode(record, limits) for record in records]
    monkeypatch.setattr(wire_subscription, "_import_cached", lambda *_: None)
    assert cached == [decode(record, limits) for record in records]
    assert {type(result) for result in cached} == {bytes, tuple}


def test_patterns_share_the_tree_of_an_equal_field():
    first, second = (
        decode_subscription("s", b'{"event_pattern": {"a": [%d], "b": [{"anything-but": "x"}]}}' % n) for n in (1, 2)
    )
    assert first.expression.args[1] is second.expression.args[1]
