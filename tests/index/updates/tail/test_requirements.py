"""The requirement of a subscription lets the scan skip it for most events, and never loses a match."""

import json

import pytest

from tests.fuzz.draw import Draw
from tests.fuzz.draw_records import RecordDraw
from tests.support.seeds import seeds
from tests.support.tail_candidates import tail_candidates
from tocsin.index.updates.tail import log
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.semantics.reference.oracle import match_subscription

LONG = "/" + "folder/" * 12

CASES = {
    "a list": ("a in (1, 2) and b exists", {"a": [0, 2.0], "b": False}, {"a": 3, "b": 1}),
    "a missing field": ("a = 1 and b exists", {"a": 1, "b": ""}, {"a": 1}),
    "a longer value": ("a = 'S1'", {"a": "S1"}, {"a": "S12"}),
    "the end of a long value": (f"a = '{LONG}x'", {"a": f"{LONG}x"}, {"a": f"{LONG}y"}),
    "a range": ("a between 2 and 3.5", {"a": [1, 3.5]}, {"a": 4, "b": 3}),
    "a large integer": ("a > 9007199254740992", {"a": 9007199254740993}, {"a": 2**52}),
    "a range of strings": ("a between 'abc' and 'abz'", {"a": "abd"}, {"a": "ad"}),
    "a prefix": ("a starts with 'é1'", {"a": "é1"}, {"a": "é2"}),
    "a long prefix": (f"a starts with '{LONG}'", {"a": f"{LONG}x"}, {"a": "/folder/x"}),
    "a suffix": ("a ends with '.JSON' ignore case", {"a": "x.json"}, {"a": ".json.gz"}),
    "a substring": ("a contains 'Red fox' ignore case", {"a": "A RED FOX"}, {"a": "red dog, fox"}),
    "a short substring": ("a contains 'x'", {"a": "x"}, {"a": 1}),
    "a glob": ("a glob '*/logs/*.txt'", {"a": "/logs/.txt"}, {"a": "/logs/a.csv"}),
    "a regular expression": ("a matches '(?i)(warn|error) [0-9]+'", {"a": "WARN 7"}, {"a": "info 7"}),
    "a network": ("a in cidr '10.7.0.0/16'", {"a": "10.7.1.1"}, {"a": "10.8.1.1"}),
    "branches": ("a = 1 and b = 1 or lower(c) = 'x'", {"c": "X"}, {"b": 1, "c": "y"}),
    "a negated branch": ("not (not a = 1 or b = 1)", {"a": 1}, {"a": 2}),
    "a count": (f"at least 3 of ({', '.join(f'a = {n}' for n in range(9))})", {"a": [0, 4, 8]}, {"a": [0, 4, 9]}),
    "elements": ("any o where (any p where (x = 1))", {"o": [{}, {"p": [{"x": 1}]}]}, {"x": 1, "o": {"x": 1}}),
    "words": ("t has all ('Red', 'fox')", {"t": "A fox, red"}, {"t": "a red dog"}),
    "a phrase": ("t has 'red fox'", {"t": "A red, fox"}, {"t": "a fox, red"}),
    "a distance of words": ("t has 'red' within 2 words of 'fox'", {"t": "A fox, red"}, {"t": "a red dog"}),
    "stems": ("stem(t, 'english') has 'foxes'", {"t": "a fox"}, {"t": "a dog"}),
    "a scope": ({"filter": "not a = 1", "scope": "s = 1"}, {"s": 1}, {"s": 2}),
    "relaxed": ({"filter": "a = 1 and b = 1", "mode": "relaxed"}, {"b": 1}, {"a": 2, "b": 2}),
    "a threshold": (
        {"filter": "a = 1^0.1 and b = 1^0.2 and c = 1^0.7", "mode": "threshold", "threshold": 0.8},
        {"a": 1, "c": 1},
        {"c": 1},
    ),
}


def subscription_of(body):
    return decode_subscription("s", json.dumps({"filter": body} if isinstance(body, str) else body).encode())


def events_of(*records):
    return [decode_event(json.dumps(fields).encode()) for fields in records]


@pytest.mark.core
def test_an_event_without_the_required_values_is_skipped():
    subscriptions = [subscription_of(body) for body, _, _ in CASES.values()]
    events = events_of(*(record for _, *records in CASES.values() for record in records))
    is_candidate = tail_candidates(subscriptions, events)
    for place, (name, subscription) in enumerate(zip(CASES, subscriptions, strict=True)):
        own = slice(2 * place, 2 * place + 2)
        assert [match_subscription(subscription, event) is not None for event in events[own]] == [True, False], name
        assert is_candidate[place, own].tolist() == [True, False], name


def test_a_test_for_which_there_is_no_room_counts_as_true(monkeypatch):
    monkeypatch.setattr(log, "_WORDS", 30)
    filters = [f"b = 1 and a in {tuple(range(100))}", "a = 1 and b = 1", "a = 2 and b = 2", "a = 3", "a = 4"]
    events = events_of({"a": 99, "b": 1}, {"a": 100, "b": 1}, {"a": 2, "b": 2})
    found = tail_candidates(list(map(subscription_of, filters)), events).astype(int).tolist()
    assert found == [[1, 1, 0], [0, 0, 0], [0, 0, 1], [1, 1, 1], [1, 1, 1]]


def test_a_filter_of_any_depth_has_a_requirement():
    text = "a = 1"
    for level in range(40):
        text = f"(b{level} = 1 or c = 1 and {text})"
    assert tail_candidates([subscription_of(text)], events_of({"a": 1, "c": 1}, {"a": 1})).tolist() == [[True, False]]


@pytest.mark.parametrize("draw", [Draw, RecordDraw])
@pytest.mark.parametrize("seed", seeds(6, 100))
def test_no_match_of_random_subscriptions_is_skipped(seed, draw):
    source = draw(seed)
    subscriptions, events = source.population()[:60], source.events()[:20]
    skipped = zip(*(~tail_candidates(subscriptions, events)).nonzero(), strict=True)
    assert [pair for pair in skipped if match_subscription(subscriptions[pair[0]], events[pair[1]]) is not None] == []
