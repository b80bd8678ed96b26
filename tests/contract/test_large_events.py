"""One event cannot be split, so its elements, derived values and string hits are evaluated in bounded parts."""

import json
import random
import tracemalloc

import numba
import numpy as np
import pytest

from tests.contract.support import expected, numbered, opened, rows
from tests.fuzz.draw_records import RecordDraw
from tests.support.searchers import use_new_searchers
from tests.support.seeds import seeds
from tocsin import Matcher
from tocsin.index.api.event_decoder import EventDecoder
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.engines.block.translation.entries import pruning
from tocsin.index.engines.block.translation.side_indexes import elements, nested
from tocsin.index.engines.block.translation.strings.string_tests import MAX_PENDING
from tocsin.index.events import large_event
from tocsin.index.events.event_block import NO_TIME, EventBlock
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.limits import DEFAULT_LIMITS
from tocsin.schemas.records import Event, Subscription


@pytest.fixture
def smallest_parts(monkeypatch):
    monkeypatch.setattr(pruning, "MAX_TERMS", 0)
    monkeypatch.setattr(large_event, "MAX_COPIED_BYTES", 0)
    monkeypatch.setattr(nested, "NESTED_MEMORY", 0)
    monkeypatch.setattr(elements, "MAX_PARSED_VALUES", 3)
    monkeypatch.setattr(elements, "_FIRST_ENTRIES", 4)
    monkeypatch.setattr(elements, "MAX_ENTRIES", 16)


@pytest.mark.parametrize("seed", seeds(1, 12))
def test_the_smallest_parts_give_the_answers_of_the_oracle(smallest_parts, seed):
    draw = RecordDraw(seed)
    population = [*draw.population()[:60], *(Subscription(f"leaf {n}", draw.leaf()) for n in range(80))]
    matcher = opened(BlockEngine(), population)
    decoder = EventDecoder(matcher.projection, DEFAULT_LIMITS)
    texts = [json.dumps(draw._object(0)).encode() for _ in range(20)]
    events = list(map(decode_event, texts))
    block = decoder.decode_many(texts, np.full(len(texts), NO_TIME), 0)[1]
    assert rows(matcher, block) == expected(population, events)
    for row, (text, event) in enumerate(zip(texts, events, strict=True)):
        alone = decoder.decode_one(text, NO_TIME, 0), block.take(np.array([row])), EventBlock.from_events([event])
        assert [rows(matcher, one) for one in alone] == [expected(population, [event])] * 3


@pytest.mark.parametrize(("levels", "most_passes"), [(3, 3), (4, 1), (8, 1)])
def test_the_innermost_elements_of_a_document_are_matched_few_times(levels, most_passes, monkeypatch):
    read, attributes_of = [], elements.attributes_of
    monkeypatch.setattr(elements, "attributes_of", lambda element: read.append(element) or attributes_of(element))
    population = numbered([parse_filter("any a where (" * levels + "b = 1" + ")" * levels)])
    text = '{"a":[' * levels + '{"b":2},' * 10 + '{"b":1}' + "]}" * levels
    events = [decode_event(text.encode())]
    assert rows(opened(BlockEngine(), population), EventBlock.from_events(events)) == expected(population, events) != []
    assert 1 <= read.count({"b": 2}) <= most_passes


@pytest.mark.skipif(numba.config.DISABLE_JIT, reason="without the JIT, a nested index always reads documents")
def test_the_elements_of_a_document_are_encoded_without_the_names_that_no_condition_reads(monkeypatch):
    names, match = set(), elements.match_in_batches
    monkeypatch.setattr(
        elements, "match_in_batches", lambda index, block: names.update(block.attributes) or match(index, block)
    )
    matcher = opened(BlockEngine(), numbered([parse_filter("any a where (any a where (b = 1))")]))
    assert rows(matcher, EventBlock.from_events([decode_event(b'{"a":{"a":[{"b":1},{"c":2}]}}')]))
    assert "b" in names
    assert names.isdisjoint({"c", "a.c"})


def test_only_an_equal_element_of_the_same_event_and_path_is_skipped():
    population = numbered(parse_filter(f"any {path} where (@ = {one})") for path in "ab" for one in ("1", "true", "2"))
    large = 2**64  # which has two values
    records = [{"a": [1, 1, True], "b": [1, large]}, {"a": [True, 1, large, large], "b": [2, 2]}]
    events = [decode_event(json.dumps(record).encode()) for record in records]
    found = rows(opened(BlockEngine(), population), EventBlock.from_events(events))
    assert found == expected(population, events)
    assert len(found) == 6


def test_pruning_keeps_one_value_of_each_kind_with_its_weight(smallest_parts):
    filters = ["a % 7 in (1^2, 2^3)", "a % 7 within (1, 2)", "a * 2 within (2, 4)", "2 < a * 3 < 4", "a * 3 > 50"]
    filters += [f"substring(t, 2) {test}" for test in ("contains 'b'", "matches 'x[0-9]+'", "> 'w'", "exists")]
    population = numbered(map(parse_filter, filters))
    events = [
        Event({"a": (1, 2, 9), "t": ("-a", "-b", "-bb")}, {"a": (1.0, 2.0, 5.0)}),
        Event({"a": (30, 1), "t": ("-x", "-x1", "-bbb")}),
        Event({"a": (2, 1), "t": (1,)}),
    ]
    matcher, block = opened(BlockEngine(), population), EventBlock.from_events(events)
    for row, event in enumerate(events):
        assert rows(matcher, block.take(np.array([row]))) == expected(population, [event])


@pytest.mark.parametrize("attribute", ["t", "substring(t, 1)"])
def test_patterns_are_decided_in_batches(attribute):
    matcher = Matcher()
    matcher.add_many({str(end): f"{attribute} matches 'abc[0-9]*[{end}]'" for end in "0xyz"})
    strings = ["abcx", *(f"abc{n}" for n in range(MAX_PENDING + 10)), "abcz"]
    assert [match.id for match in matcher.match({"t": strings})] == ["0", "x", "z"]


def either(form, count):
    return " or ".join(form.format(n=n + 2, path=".".join("a" * (n + 1))) for n in range(count))


def below(depth, value):
    return {"a": below(depth - 1, value)} if depth else value


NUMBERS = list(range(4000))


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("text", "event"),
    [
        (f"any a where ({either('count(f{n}) < 1', 200)})", {"a": [{}] * 4000}),
        (f"any a where ({either('count(f{n}) < 1', 200)})", {"a": [{}] * 4000, "a.x": 1}),
        (either("a % {n} = 1", 400), {"a": NUMBERS}),
        (either("abs(a % {n}) < 1", 400), {"a": NUMBERS}),
        (either("a % {n} = field(a)", 150), {"a": NUMBERS}),
        (either("a matches '.*|{n}'", 400), {"a": list(map(str, NUMBERS))}),
        (either("{path}.* = 1", 50), below(51, NUMBERS)),
    ],
    ids=["elements", "parsed elements", "functions", "chains", "comparisons", "patterns", "fields"],
)
def test_memory_does_not_grow_with_the_predicates_times_the_values(monkeypatch, text, event):
    matcher = Matcher()
    matcher.add("s", text)
    use_new_searchers(monkeypatch)  # earlier tests may have left large buffers
    matcher.match({"a": [{"a": 1}, 1, "1"]})  # allocates the buffers of a fixed size
    monkeypatch.setattr(nested, "NESTED_MEMORY", 4 << 20)
    monkeypatch.setattr(large_event, "MAX_COPIED_BYTES", 1 << 18)
    megabytes = 50 if text.startswith("a % 2 = 1") else 45  # the plain functions peak at 47
    tracemalloc.start()
    try:
        assert matcher.match(event)
        assert tracemalloc.get_traced_memory()[1] < megabytes << 20
    finally:
        tracemalloc.stop()


def test_proximity_agrees_with_the_oracle_on_long_texts():
    """The words are many enough to be sorted, and some share more bytes than the sort reads."""
    rng = random.Random(1)
    words = [stem + end for stem in ("", "a", "é", "b" * 70) for end in ("a", "b", "ab", "c", "d", "1", "2")]

    def side():
        keywords = {" ".join(rng.choices(words, k=rng.choice((1, 1, 2, 3)))) for _ in range(2)}
        return f"any {rng.choice(('', 'prefix'))} ({', '.join(map(repr, sorted(keywords)))})"

    distances, orders = (0, 0, 1, 2, 7, 1000), ("of", "before")
    filters = [f"t has {side()} within {rng.choice(distances)} words {rng.choice(orders)} {side()}" for _ in range(60)]
    population = numbered(map(parse_filter, filters))
    shapes = [(1, 20), (1, 150), (1, 400), (3, 40), (60, 2), (40, 5)] * 2
    texts = [dict.fromkeys(" ".join(rng.choices(words, k=length)) for _ in range(count)) for count, length in shapes]
    events = [Event({"t": tuple(strings)}) for strings in texts]
    wanted = expected(population, events)
    assert 0.2 < len(wanted) / len(events) / len(population) < 0.8
    assert rows(opened(BlockEngine(), population), EventBlock.from_events(events)) == wanted
