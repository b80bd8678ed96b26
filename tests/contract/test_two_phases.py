"""Expensive predicates are evaluated only for candidates, from one decoding, and give the oracle's answers."""

import json
import random

import numpy as np
import pytest

from tests.contract.support import agree, numbered
from tests.fuzz.draw_records import RecordDraw
from tests.support.index.block_matching import opened, scanned
from tests.support.planning import planned
from tests.support.seeds import seeds
from tocsin import Matcher
from tocsin.index.api import event_decoder
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.engines.block.matching.chunks.translated_block import ENTRIES, HITS, REQUESTS
from tocsin.index.engines.block.translation.guards import derivation as guards
from tocsin.index.engines.block.translation.side_indexes import elements
from tocsin.index.events.decoding import block_builder
from tocsin.index.events.event_block import EventBlock
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.expression import And, Not, Or
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.records import Subscription
from tocsin.schemas.semantics.reference import oracle
from tocsin.schemas.values import SCORE_SCALE

RECORD = {"t": "one two", "n": 7, "m": 7, "items": [{"x": 1, "y": 2}, {}], "p": [13.4, 52.5]}
EXPENSIVE = (
    *("upper(t) contains 'TWO'", "t matches '[a-z ]+'", "t has 'two'", "n % 2 = 1", "substring(t, 5) = 'two'", "* = 7"),
    *("any items where (x = 1 and y = 2)", "p within 1 km of (52.5, 13.4)", "n = field(m)", "items.* = 2"),
    *("count(items) + 1 = 3", "items is distinct from field(p)", "t has 'one' within 0 words of 'two'"),
    "at least 2 of (n = 7, m = 7, a = 1 and b = 1)",
)
CHEAP = (
    *("k = 'a3'", "k in ('a3', 'b', 'c', 'd', 'e', 'f')", "i between 3 and 3.5", "upper_k = 'A3' and i >= 0"),
    *("lower(upper_k) = 'a3'", "k ends with '3'", "(k = 'a3' or i = 99)", "not i < 3 and not i > 3", "third exists"),
)


@pytest.mark.parametrize("expensive", EXPENSIVE)
def test_only_events_that_satisfy_the_cheap_part_are_evaluated(expensive):
    records = [RECORD | {"k": f"a{i}", "upper_k": f"A{i}", "i": i, "t": "x" * i + "one two"[i % 4 :]} for i in range(8)]
    records[3] |= {"third": 1, "t": RECORD["t"]}
    for cheap in CHEAP:
        matcher = opened(f"{cheap} and {expensive}")
        block = scanned(matcher, records)
        translated = planned(matcher, block)[0]
        assert translated.request_event[: translated.size[REQUESTS]].tolist() in ([], [3]), cheap
        hits = translated.size[HITS] - ("ends with" in cheap)
        assert max(translated.size[REQUESTS], hits) <= 1, cheap
        computed = translated.log_term[: translated.size[ENTRIES]] >= translated.first_variant[len(block.values)]
        if not matcher.projection.paths:  # structure adds terms to every event
            assert set(translated.log_event[: len(computed)][computed].tolist()) <= {3}, cheap
        assert matcher.match(block).event.tolist() == [3], cheap


def test_an_evaluator_is_not_called_for_events_without_its_attribute():
    matcher = opened(*(f"length(a{i}) = 1" for i in range(50)))
    translated = planned(matcher, scanned(matcher, [{"b": 1}, {"a7": 1}]))[0]
    assert translated.request_event[: translated.size[REQUESTS]].tolist() == [1]


COUNTED = [{}, *({"p": p} for p in (None, [], [None, None], {}, [[], []], [{}, {}], 1, [1, 1, 1])), {"p.x": 1}]


def test_the_kernel_counts_only_the_paths_that_an_event_has_or_is_a_candidate_for():
    shapes = ("count(p{0}) > 1", "count(q{0}) = 2", "k = {0} and count(r{0}) < 3")
    matcher = opened(*(shape.format(i) for shape in shapes for i in range(50)))
    block = scanned(matcher, [{"b": 1}, {"p7": [None, None]}, {"q7": [[], {}]}, {"k": 7}, {"k": 7, "r7": [[], [], []]}])
    translated = planned(matcher, block)[0]
    assert translated.size[REQUESTS] == 0
    assert np.diff(translated.offsets[:6]).tolist() == [0, 1, 1, 2, 2]
    assert matcher.match(block).subscription.tolist() == [7, 57, 107]


def test_a_count_scores_once_if_most_events_are_of_unknown_structure():
    matcher = opened("count(p) in (0 ^2, 1 ^3)", "count(p) * 2 < 9")
    found = matcher.match(scanned(matcher, [{"p.x": 1}, {"p": [1]}, {"p.x": 1}, {}, {"p.x": 1}]))
    assert (found.score[found.subscription == 0] // SCORE_SCALE).tolist() == [3, 3, 3, 2, 3]


@pytest.mark.parametrize(
    "condition",
    [
        *(f"{relation} {bound}" for relation in ("=", "!=", "<", "<=", ">", ">=") for bound in (-1, 0, 0.5, 1, 2)),
        *("in (0, 2)", "in (1, 2)", "within (0, 1)", "within (1, 2)", "between 1 and 2", "+ 1 = 1", "exists"),
        *(f"in {tuple(range(first, 200))}" for first in (0, 1)),
    ],
    ids=lambda condition: condition[:16],
)
def test_a_count_gives_the_oracles_matches_with_and_without_its_path(condition):
    events = [decode_event(json.dumps(record).encode()) for record in COUNTED]
    leaf = parse_filter(f"count(p) {condition}")
    relaxed = [] if condition.startswith("!=") else [(leaf, "relaxed")]  # that mode has no exclusions
    for tree, mode in ((leaf, "all"), (Not(leaf), "all"), *relaxed):
        population = [Subscription("0", tree, mode=mode)]
        matcher = BlockEngine().open(BlockEngine().build(population))
        wanted = [e for e, event in enumerate(events) if oracle.best_matches(population, event, None)]
        for block in (scanned(matcher, COUNTED), EventBlock.from_events(events)):
            assert matcher.match(block).event.tolist() == wanted, (tree, mode)


def test_each_evaluator_gets_its_own_events():
    matcher = opened(*(f"a{i} % 2 = 1" if i % 2 else f"to_number(a{i}) = 1" for i in range(5)))
    found = matcher.match(scanned(matcher, [{f"a{i % 5}": 1, f"a{(i + 2) % 5}": 2} for i in range(40)]))
    assert found.subscription.tolist() == [i % 5 for i in range(40)]


def test_many_element_paths_with_their_own_names_do_not_project_every_pair():
    matcher = opened(*(f"any p{i} where (x{i} = 1 and y = 2)" for i in range(100)))
    assert sum(name.startswith("p") for name in matcher.projection.listed) == 300
    assert not matcher.reads_documents
    records = [{"p7": [{"x7": 1, "y": 2}]}, {"p7": [{"x8": 1, "y": 2}]}]
    assert matcher.match(scanned(matcher, records)).subscription.tolist() == [7]


def test_each_element_path_gets_the_names_and_paths_of_its_own_conditions(monkeypatch):
    conditions = (
        *("a = 1 and lower(b) = 'x'", "c exists or d is explicit null", "not e in (1, 2) and f contains 'x'"),
        *("g > 1 and count(h) = 2", "any i where (j = 1 and k is object) and l % 2 = 1"),
    )
    element = {"a": 1, "b": "X", "d": None, "f": "x", "g": 2, "h": [1, 1], "i": {"j": 1, "k": {}}, "l": 3}
    records = [{f"p{i}": [element, {}] for i in range(5)}, {"p2": element | {"e": 1}}]
    filters = [f"any p{i} where ({condition})" for i, condition in enumerate(conditions)]
    assert sorted(name for name in opened(*filters).projection.listed if "." in name) == [
        *("p0.a", "p0.b", "p1.c", "p1.d", "p2.e", "p2.f", "p3.g", "p3.h", "p4.i", "p4.i.j", "p4.i.k", "p4.l")
    ]
    for limit in (elements.MAX_PROJECTED_NAMES, 1):
        monkeypatch.setattr(elements, "MAX_PROJECTED_NAMES", limit)
        matcher = opened(*filters)
        assert matcher.reads_documents == (limit == 1)
        assert matcher.match(scanned(matcher, records)).subscription.tolist() == [0, 1, 2, 3, 4]


def test_all_fields_are_decoded_at_once_only_if_every_event_needs_them():
    assert opened("* = 1").projection.is_complete
    assert "other" not in opened("a = 1 and * = 1").projection


@pytest.mark.parametrize(
    ("text", "record"),
    [
        ("a.b is explicit null", {"a": [{"b": 1}, {"b": [None]}]}),
        ("a is object and not b is object", {"a": {}, "b": [1], "c.d": 1}),
        (
            "any a where (x = 1 and any b where (@ > 1 and @ < 3) and c is explicit null)",
            {"a": {"x": 1, "b": [2], "c": None}},
        ),
        (
            "any a where (x = 0.1234567890123456789012 and lower(y) has 'z')",
            {"a": [5, {"x": 0.1234567890123456789012, "y": "Z"}]},
        ),
        *(
            ("p within 1 km of (1, 2)", {"p": point})
            for point in (
                [2, 1],
                [2, 1, 9],
                {"lon": 2, "lat": 1.0, "name": "x"},
                "1,2",
                {"type": "Point", "coordinates": [2, 1]},
            )
        ),
        ("count(a) = 4 and count(b) = 0 and count(c.d) = 2", {"a": [1, 1, None, [2, 3]], "c": [{"d": {}}, {"d": [1]}]}),
        ("a is distinct from field(b) and a is not distinct from field(c)", {"a": [1, 2], "b": [2, 1], "c": [1.0, 2]}),
        ("any a where (count(x) > field(y) and age(at, 'days') > 1)", {"a": {"x": [1, 1], "y": 1, "at": "2001-01-01"}}),
        ("t has 'c' within 1 words of 'a'", {"t": ["a", "a b c"]}),
        ("k = 1 and * = 'x'", {"k": 1, "deep": {"er": "x"}}),
    ],
)
def test_a_record_is_not_parsed_in_python(text, record, monkeypatch):
    matcher = Matcher()
    matcher.add("s", text)
    assert len(matcher._snapshot().segments) == 1
    monkeypatch.setattr(block_builder, "parse_document", None)
    monkeypatch.setattr(event_decoder, "decode_event", None)
    assert list(map(len, matcher.match_many([{}, record, {"k": 2}]))) == [0, 1, 0]


@pytest.mark.parametrize("max_guards", [1, guards.MAX_GUARDS])
@pytest.mark.parametrize("seed", seeds(2, 4))
def test_guarded_subscriptions_give_the_oracles_scores(seed, max_guards, monkeypatch):
    """Each index is small, so that no other subscription makes up for a guard that is too strict."""
    monkeypatch.setattr(guards, "MAX_GUARDS", max_guards)
    draw, rng = RecordDraw(seed), random.Random(seed)
    records = [draw._event().document() | {"g": rng.randrange(3), "h": rng.sample(range(4), 2)} for _ in range(30)]
    events = [decode_event(json.dumps(record).encode()) for record in records]
    cheap = list(map(parse_filter, ("g = 1", "g != 0", "h in (0, 3)", "h > 1", "g = 0 or h = 2", "h within (0, 1, 2)")))
    scoring = list(map(parse_filter, ("g % 2 = 1", "h + 1 in (1 ^2, 4)", "h % 3 = 0", "* = 2")))
    cheap.append(Or((cheap[1], scoring[1])))
    shapes = (
        lambda a, b, x, y: And((a, x)),
        lambda a, b, x, y: And((a, b, Not(x))),
        lambda a, b, x, y: And((a, Or((b, x, y)))),
        lambda a, b, x, y: And((a, Or((And((b, x)), y)))),
        lambda a, b, x, y: Or((And((a, x)), And((b, y)))),
    )
    matches = 0
    for _ in range(25):
        trees = [rng.choice(shapes)(*rng.sample(cheap, 2), draw.leaf(), draw.leaf()) for _ in range(2)]
        population = [Subscription(f"{i}", tree) for i, tree in enumerate(trees)]
        population.append(Subscription("2", And((cheap[0], *rng.sample(scoring, 2))), mode="threshold", threshold=0.6))
        matcher = BlockEngine().open(BlockEngine().build(population))
        wanted = [
            (e, *match) for e, event in enumerate(events) for match in oracle.best_matches(population, event, None)
        ]
        for block in (scanned(matcher, records), EventBlock.from_events(events)):
            found = matcher.match(block)
            assert (
                list(zip(found.event.tolist(), map(str, found.subscription), found.score.tolist(), strict=True))
                == wanted
            )
        matches += len(wanted)
    assert matches > 100


def test_equal_variants_of_several_values_keep_the_largest_weight():
    event = decode_event(b'{"a": ["X", "y", "x"], "b": 1, "$weights": {"a": {"X": 2, "x": 3}}}')
    agree(
        BlockEngine(),
        numbered(map(parse_filter, ("lower(a) in ('x', 'y') and b = 1", "a ends with 'x' ignore case"))),
        [event],
    )


def test_a_long_substring_is_confirmed():
    long = "ab" * 200
    events = [decode_event(json.dumps({"t": text}).encode()) for text in (long + "c", long + "d", long)]
    agree(BlockEngine(), numbered(parse_filter(f"t contains '{long}{end}'") for end in ("c", "d", "")), events)
