"""Decimals add up as they are written, and an object is not null: in the oracle, and in every engine."""

import json
import math
import operator
import random
from decimal import Decimal

import pytest

from tests.contract.support import agree, boolean_engines, engine, numbered  # noqa: F401
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.events.derived_numbers import numeric_results
from tocsin.index.primitives.columns.exact_numbers import ExactNumbers
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.expression import Derive, Range
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.functions import arithmetic
from tocsin.schemas.records import Event
from tocsin.schemas.semantics.logic.preimages import exact_preimage
from tocsin.schemas.semantics.reference.oracle import matches

pytestmark = pytest.mark.core

OPERATORS = {"add": operator.add, "subtract": operator.sub, "multiply": operator.mul}
INVERSES = {"add": operator.sub, "subtract": operator.add, "multiply": operator.truediv}


def draw_decimal(rng, digits=7, places=(0, 7)):
    size = rng.randint(1, 10 ** rng.randint(1, digits) - 1)
    return Decimal(rng.choice((size, size, -size))).scaleb(-rng.randint(*places))


def draw_number(rng):
    """Draw a decimal around the limits on digits and places, a power of ten, or a neighbour of either."""
    number = float(draw_decimal(rng, 17, (-3, 25))) if rng.random() < 0.9 else float(f"1e{rng.randint(-24, 16)}")
    return math.nextafter(number, rng.choice((number, number, number, 0, math.inf)))


@pytest.mark.parametrize("name", OPERATORS)
def test_the_oracle_gives_the_decimal_result(name):
    rng = random.Random(1)
    for _ in range(2000):
        a, b = draw_decimal(rng), draw_decimal(rng)
        assert getattr(arithmetic, name)(float(a), float(b)) == float(OPERATORS[name](a, b))


@pytest.mark.parametrize(("a", "b"), [(1 / 3, 0.1), (1e15, 0.3), (0.1234567890123456, 1.1), (1.1e-30, 2.2e-30)])
@pytest.mark.parametrize("name", ["add", "subtract"])
def test_longer_numbers_keep_their_binary_result(name, a, b):
    assert getattr(arithmetic, name)(a, b) == OPERATORS[name](a, b)


@pytest.mark.parametrize("name", OPERATORS)
def test_the_kernel_gives_the_results_of_the_oracle(name):
    rng = random.Random(2)
    values, operands = ([draw_number(rng) for _ in range(5000)] + [0, 1000, 0.1] for _ in range(2))
    found = numeric_results(name, ExactNumbers.of(operands), ExactNumbers.of(values), in_pairs=True)
    results = ExactNumbers(found.kind[0].astype(bool), found.content[0]).to_list()
    assert results == list(map(getattr(arithmetic, name), values, operands, strict=True))


def draw_range(rng):
    """Return a range whose bound is the result for a decimal, and the values around that decimal."""
    name, x, c = rng.choice(list(OPERATORS)), draw_decimal(rng, rng.choice((3, 15)), (0, 12)), draw_decimal(rng, 5)
    bound = float(OPERATORS[name](x, c))
    bound = math.nextafter(bound, rng.choice((bound, bound, -math.inf, math.inf)))
    ends = rng.choice(("gt", "ge", "lt", "le", "ge le")).split()
    near = [
        float(x),
        INVERSES[name](bound, float(c)),
        *(float(x + step * Decimal(1).scaleb(x.adjusted() - 14)) for step in (-1, 1)),
    ]
    values = [math.nextafter(value, side) for value in near for side in (-math.inf, value, math.inf)]
    return Range(Derive(name, "a", (float(c),)), **dict.fromkeys(ends, bound)), values


def test_a_range_and_its_preimage_hold_for_the_same_values():
    rng = random.Random(3)
    for _ in range(1500):
        leaf, values = draw_range(rng)
        preimage, events = exact_preimage(leaf), [Event({"a": (value,)}) for value in values]
        assert [matches(preimage, one) for one in events] == [matches(leaf, one) for one in events], leaf


@boolean_engines
def test_an_engine_gives_the_decimal_results(engine):  # noqa: F811
    rng = random.Random(4)
    leaves, values = zip(*(draw_range(rng) for _ in range(25)), strict=True)
    agree(engine, numbered(leaves), [Event({"a": (value,)}) for some in values for value in some[:6]])


@pytest.mark.parametrize("events", [1, 300])
def test_every_spread_of_one_cent_is_found(events):
    filters = ("ask - bid >= 0.01", "ask - bid = 0.01", "(ask - bid) * 3 = 0.03", "bid + 0.01 = field(ask)")
    population = numbered(map(parse_filter, filters))
    quotes = [Event({"ask": ((cents + 1) / 100,), "bid": (cents / 100,)}) for cents in range(112, 112 + events)]
    assert all(matches(one.expression, quote) for one in population for quote in quotes)
    agree(BlockEngine(), population, quotes)


NULLS = [{}, {"a": None}, {"a": []}, {"a": [None]}]
OTHERS = [{"a": 0}, {"a": ""}, {"a": {}}, {"a": {"b": None}}, {"a": [{"b": 1}]}, {"a.b": 1}]


@pytest.mark.every_engine
@boolean_engines
def test_an_object_is_not_null(engine):  # noqa: F811
    null, not_null = parse_filter("a is null"), parse_filter("a is not null")
    events = [decode_event(json.dumps(fields).encode()) for fields in NULLS + OTHERS]
    assert [matches(null, one) for one in events] == [True] * len(NULLS) + [False] * len(OTHERS)
    assert [matches(not_null, one) for one in events] == [not matches(null, one) for one in events]
    agree(engine, numbered([null, not_null, parse_filter("a is not null and a.b is null")]), events)
