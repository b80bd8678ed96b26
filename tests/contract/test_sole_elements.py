"""``any … where`` needs no nested match where an event has one element, and gives the oracle's answers either way."""

import json
import random
from unittest.mock import patch

import pytest

from tests.contract.support import expected, rows
from tests.fuzz.draw_records import RecordDraw
from tests.support.index.block_matching import opened, scanned
from tests.support.planning import planned
from tests.support.seeds import seeds
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.engines.block.matching.chunks.translated_block import REQUESTS
from tocsin.index.engines.block.translation.side_indexes import elements
from tocsin.index.engines.block.translation.stand_in_tables import conditions
from tocsin.index.events.event_block import EventBlock
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.expression import And, AtLeast, Element, In, Not, Or
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.records import Subscription


def requested(matcher, records):
    """Return the events for which Python calls an evaluator, once for each call, if no kernel tests elements."""
    with patch.object(conditions, "SPARE_TESTS", 0):  # a matcher reads it on first use
        translated = planned(matcher, scanned(matcher, records))[0]
    return translated.request_event[: translated.size[REQUESTS]].tolist()


def compare(population, records):
    events = [decode_event(json.dumps(record).encode()) for record in records]
    matcher, wanted = BlockEngine().open(BlockEngine().build(population)), expected(population, events)
    for block in (scanned(matcher, records), EventBlock.from_events(events)):
        assert rows(matcher, block) == wanted, population
    return len(wanted)


@pytest.mark.parametrize(
    ("text", "element"),
    [
        ("x = 1 and y > 1", {"x": 1, "y": 2}),
        ("x != 2 and y is explicit null and count(z) = 2", {"x": 1, "y": None, "z": [1, 1]}),
        ("x = 1 and any b where (y = 2 and not z exists)", {"x": 1, "b": {"y": 2}}),
        ("@ not starts with 'draft' and @ exists", "urgent"),
    ],
)
def test_only_an_array_of_several_elements_needs_the_nested_index(text, element):
    matcher = opened(f"any a where ({text})")
    records = [{"a": value} for value in (element, [element], [None, [element]], [element, element], None, [])]
    assert requested(matcher, records) == [3]
    assert matcher.match(scanned(matcher, records)).event.tolist() == [0, 1, 2, 3]


def test_an_array_needs_the_nested_index_only_if_its_values_could_match():
    matcher = opened("any a where (x = 1 and y = 2)")
    assert requested(matcher, [{"a": [{"x": 1}, {"y": 3}]}, {"a": [{"x": 1}, {"y": 2}]}]) == [1]


def test_a_subscription_without_candidates_causes_no_nested_match_for_the_others():
    idle = ("k = 0 and any b where (x = 1 and y = 2)", "k = 0 and any a where (* = 1)")
    matcher = opened("any a where (x = 1 and y = 2)", *idle)
    element = {"x": 1, "y": 2}
    assert requested(matcher, [{"a": element, "b": [element, element]}]) == []


def test_one_nested_match_serves_all_paths():
    matcher = opened(*(f"any {path} where (x = 1)" for path in "abc"))
    record = dict.fromkeys("abc", ({"x": 1}, {}))
    assert requested(matcher, [record, record]) == [0, 1]


ODD_RECORDS = [
    *({}, {"a": {"x": 1, "@": 5}}),
    *({"a": a} for a in (1, 2, [1, 2], {}, {"@": 1}, {"@": [1, 2]}, {"@": {"x": 1}}, [{"@": 1}, 2], {"x": 1}, [{}, 1])),
    *({"a": {"b": b}} for b in (1, {"x": 1}, {"x": 1, "y": 2}, [{"x": 1}, {"y": 2}], {"@": 1}, None)),
    *({"a.x": 1}, {"a": {}, "a.x": 1}, {"a": [{}], "a.x": 1}, {"a": {"b.x": 1, "b": {"y": 2}}}),
    *({"a.b.x": 1, "a.b": {"y": 2}}, {"a": [{"b": {"x": 1}}, {"b": {"y": 2}}]}, {"a": {"x": 2**70}}, {"a": 2**70}),
]


@pytest.mark.parametrize(
    "condition",
    [
        *("@ = 1", "@ != 1", "@ exists", "@ = 1 or x = 1", '"@.x" = 1', "@ is object", "count(@) = 1", "@ = field(@)"),
        *("true", "false", "x != 1", "x > 0", "x within (1)", "* = 1", "b.* = 1", "b is object", "count(b) = 0"),
        *("any b where (x = 1 and y = 2)", "not any b where (x = 1)", "any b where (@ = 1)", "any @ where (@ = 1)"),
        *("x = 1 or length(@) < 0", "@ exists or not @ exists"),
        "at least 2 of (any b where (x = 1), any b where (y = 2), x = 1)",
    ],
)
def test_unusual_elements_give_the_oracles_answers(condition):
    leaf = parse_filter(f"any a where ({condition})")
    compare([Subscription("0", leaf), Subscription("1", Not(leaf))], ODD_RECORDS)


def test_a_condition_that_is_never_true_needs_no_other_kernels():
    records = [{"a": [{"x": 1}, {}]}]
    compare([Subscription("0", parse_filter("any a where (x = 1)"))], records)
    signatures = len(elements._list_elements.overloads)
    compare([Subscription("0", parse_filter("any a where (x = 1 and x != 1)"))], records)
    assert len(elements._list_elements.overloads) == signatures


def test_a_rewrite_stays_right_if_simplification_removes_part_of_it():
    filters = (
        "any a where (x = 1) and not any a where (x = 1 and y = 2)",
        "any a where (true) or not any a where (x != 1)",
        "any a where (@ = 1) or any a where (true)",
        '"a.@" exists and any a where (@ = 1)',
    )
    assert all(compare([Subscription("0", parse_filter(text))], ODD_RECORDS) for text in filters)


@pytest.mark.parametrize("seed", seeds(1, 4))
def test_random_conditions_give_the_oracles_scores_in_every_mode(seed):
    """Each index is small, so that no other subscription causes a nested match that hides a fault."""
    draw, rng = RecordDraw(seed), random.Random(seed)
    records = [{"o": draw._field(lambda: draw._object(1)), "k": rng.randrange(2)} for _ in range(30)]
    cheap, matches = In("k", (1,), (2.0,)), 0
    for _ in range(20):
        a, b = (Element("o", And((draw._inner(), Or((draw._inner(), Not(draw._inner()))))), 0.5) for _ in range(2))
        c = Element("o", draw._inner())
        population = [
            Subscription("0", rng.choice((a, Not(c), And((cheap, c, Not(b))), Or((cheap, a, c))))),
            Subscription("1", AtLeast(2, (c, Not(Element("o", b.where)), In("k", (0,))))),
            Subscription("2", And((cheap, a, c)), mode="relaxed"),
            Subscription("3", And((cheap, b, c)), mode="threshold", threshold=0.3),
        ]
        matches += compare(rng.sample(population, 1), records) + compare(population, records)
    assert matches > 300
