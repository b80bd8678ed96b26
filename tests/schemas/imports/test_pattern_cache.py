"""Converting a pattern field by field through the cache gives the same trees and errors as converting it whole."""

import json
import random
import tracemalloc
from datetime import date
from decimal import Decimal
from uuid import UUID

import pytest

from tocsin.schemas.codecs import wire_subscription
from tocsin.schemas.codecs.json_codec import decode_subscription, encode_subscription
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.imports import pattern_cache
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


@pytest.mark.parametrize("value", [Decimal("1.5"), date(2026, 5, 1), UUID(int=1)])
def test_a_logical_type_of_avro_is_rejected_although_its_text_is_cached(value):
    def convert(listed):
        members = wire_subscription.SubscriptionFields(event_pattern={"a": [listed]})
        return wire_subscription.to_subscription("s", members, None, DEFAULT_LIMITS)

    assert convert(str(value)).expression.values == (str(value),)
    with pytest.raises(ValidationError, match="expected an object"):
        convert(value)


@pytest.mark.parametrize("listed", [[None] * 240, [f"{i:02}" for i in range(70)], [{"exists": False}] * 20, [1]])
def test_the_memory_of_the_cache_is_bounded(listed, monkeypatch):
    monkeypatch.setattr(pattern_cache, "CACHE_BYTES", 100_000)
    cache = pattern_cache.PatternCache(DEFAULT_LIMITS, "sns")
    tracemalloc.start()
    try:
        for i in range(1000 // len(listed) + 30):
            assert cache.convert({f"a{i}": json.loads(json.dumps(listed))}) is not None
        held, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert held < 200_000


def test_patterns_share_the_tree_of_an_equal_field():
    first, second = (
        decode_subscription("s", b'{"event_pattern": {"a": [%d], "b": [{"anything-but": "x"}]}}' % n) for n in (1, 2)
    )
    assert first.expression.args[1] is second.expression.args[1]
