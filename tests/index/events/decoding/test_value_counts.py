"""``limits.list_length`` bounds the distinct values of one attribute, not those of a scanned record."""

import json
import random

import pytest

from tests.fuzz.transcoding import compare
from tests.support.schemas.avro_records import body, record_of
from tocsin.index.events.projection import EVERYTHING, Projection
from tocsin.schemas.limits import Limits
from tocsin.stream.records.decoding import Decoding

SCHEMA = record_of(("m", {"type": "map", "values": {"type": "array", "items": ["long", "string"]}}))


def find_slow(format_, maps, limit):
    """Return whether each valid event is slow. The dead letters must be those of the reference."""
    is_json = format_ == "json"
    how = Decoding(format_, None if is_json else json.dumps(SCHEMA), limits=Limits(list_length=limit))
    values = [json.dumps({"m": one}).encode() if is_json else body(SCHEMA, {"m": one}) for one in maps]
    return compare(how, [(value, []) for value in values], lambda _: [EVERYTHING, Projection()], has_bodies=not is_json)


@pytest.mark.parametrize("format_", ["json", "avro"])
def test_only_an_attribute_with_too_many_distinct_values_leaves_the_scanner(format_):
    wide = {f"column_{number}": list(range(100)) for number in range(30)}
    repeated = {"a": [1, "x", 3] * 2000}
    valid, invalid = {"a": list(range(800))}, [{"a": list(range(801))}, wide | {"a": [1] * 900 + list(range(801))}]
    assert find_slow(format_, [wide, repeated, *invalid, valid, repeated], 800) == [False] * 4


@pytest.mark.parametrize("format_", ["json", "avro"])
def test_records_around_the_limit_are_judged_as_by_the_reference(format_):
    rng = random.Random(1)

    def draw_list():
        numbers = rng.choice((2, 3, 10))
        return [rng.choice((int, str))(rng.randrange(numbers)) for _ in range(rng.randrange(60))]

    is_slow = find_slow(format_, [{name: draw_list() for name in "abc"} for _ in range(200)], 16)
    assert 20 < len(is_slow) < 195
    assert False in is_slow
