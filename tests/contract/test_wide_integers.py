"""Two integers beyond 64 bits are ordered and equated exactly, on every route of the engine."""

import json
import operator
import random

import pytest

from tests.contract.support import expected, numbered, rows
from tests.support.index.block_matching import opened, scanned
from tests.support.seeds import seeds
from tocsin import Matcher
from tocsin.index.events.event_block import EventBlock
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.filters.parser import parse_filter

COIN = 10**18
WIDE = (
    2**63,
    2**63 + 1,
    50 * COIN,
    120 * COIN,
    120 * COIN + 1,
    -(2**63) - 1,
    -50 * COIN,
    -120 * COIN,
    10**320,
    10**321,
)
OTHERS = (0, 9 * COIN, 2**63 - 1, -(2**63), 1.2e20, 5e19, str(120 * COIN), str(50 * COIN), "6", "a", True, None)
RELATIONS = {"=": operator.eq, "<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}


@pytest.mark.parametrize("at_once", [1, 1000])
def test_two_integers_compare_as_in_python(at_once):
    matcher, events = Matcher(), [{"a": a, "b": b} for a in WIDE for b in WIDE]
    matcher.add_many({sign: f"a {sign} field(b)" for sign in RELATIONS})
    for start in range(0, len(events), at_once):
        some = events[start : start + at_once]
        for event, matches in zip(some, matcher.match_many(some), strict=True):
            wanted = {sign for sign, holds in RELATIONS.items() if holds(event["a"], event["b"])}
            assert {match.id for match in matches} == wanted, event


@pytest.mark.parametrize(
    ("text", "a", "b", "holds"),
    [
        ("a = field(b)", 120 * COIN + 1, str(120 * COIN + 1), True),
        ("a = field(b)", 120 * COIN + 1, str(120 * COIN), False),
        ("a = field(b)", 120 * COIN, 1.2e20, True),
        ("a > field(b)", 120 * COIN, 9 * COIN, True),
        ("a starts with field(b)", 1200 * COIN, 120 * COIN, True),
        ("a < field(b)", [120 * COIN, 130 * COIN], [50 * COIN, 60 * COIN], False),
        ("a < field(b)", [120 * COIN, 7], [50 * COIN], True),
        ("a < field(b)", str(120 * COIN), str(50 * COIN), True),
    ],
)
def test_other_values_compare_with_the_digits_or_the_double(text, a, b, holds):
    matcher = Matcher()
    matcher.add("s", text)
    assert bool(matcher.match({"a": a, "b": b})) == matcher.explain("s", {"a": a, "b": b}).matches == holds


@pytest.mark.parametrize("seed", seeds(2, 10))
def test_every_route_gives_the_oracles_answer(seed):
    rng = random.Random(seed)
    shapes = (
        *("a {} field(b)", "a {} field(a)", "lower(a) {} field(b)", "abs(a) {} field(b)", "a * 1 {} field(b)"),
        *("e.* {} field(b)", "any e where (a {} field(b))", "to_number(a) {} field(b)"),
    )
    filters = [shape.format(sign) for shape in shapes for sign in (*RELATIONS, "!=", "contains")]
    filters = [text for text in filters if "1 contains" not in text]
    matcher, population = opened(*filters), numbered(map(parse_filter, filters))

    def value():
        values = [rng.choice(rng.choice((WIDE, WIDE, OTHERS))) for _ in range(rng.choice((1, 1, 1, 2, 6)))]
        return values if len(values) > 1 else values[0]

    for size in (1,) * 20 + (2, 60):
        some = [{"a": value(), "b": value(), "e": [{"a": value(), "b": value()} for _ in "12"]} for _ in range(size)]
        events = [decode_event(json.dumps(record).encode()) for record in some]
        wanted = expected(population, events)
        assert rows(matcher, scanned(matcher, some)) == rows(matcher, EventBlock.from_events(events)) == wanted
