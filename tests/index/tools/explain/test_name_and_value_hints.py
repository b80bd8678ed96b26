"""Hints for outer names in elements, hexadecimal texts, case and encoded headers. Right filters get none."""

import json

import pytest

from tocsin.index.api.conversion import to_event_text
from tocsin.index.tools.attribute_problems import find_attribute_problems
from tocsin.index.tools.explain.evidence import evidence
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.filters.parser import parse_filter

STAR = {
    "latest": {"band": "g", "mag": 17},
    "earlier": [{"band": "g", "mag": 18.5, "runs": [{"n": 1}]}],
    "tags": ["new"],
}


def hint_of(text, event):
    return evidence(parse_filter(text), decode_event(to_event_text(event))).hint


def problems_of(text, *events):
    found = find_attribute_problems(parse_filter(text), [decode_event(json.dumps(one).encode()) for one in events])
    return [problem.message for problem in found]


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        ("any earlier where (band = field(latest.band))", "outside the parentheses"),
        ("any earlier where (mag - latest.mag > 1)", "outside the parentheses"),
        ("any earlier where (band != field(latest.band))", "outside the parentheses"),
        ("any earlier where (any runs where (n < field(latest.mag)))", "outside the parentheses"),
        ("any earlier where (any runs where (n < field(mag)))", "outside the parentheses"),
        ("any earlier where (earlier.band = 'g')", "write band"),
        ("any earlier where (any runs where (runs.n = 1))", "write n"),
        ("any earlier where (any runs where (earlier.runs.n = 1))", "write n"),
        ("any tags where (tags = 'new')", "write @"),
    ],
)
def test_a_name_from_outside_an_element_gets_a_hint_in_explain_and_preview(text, remedy):
    (problem,) = problems_of(text, STAR)
    for message in (hint_of(text, STAR), problem):
        assert "relative to an element" in message
        assert remedy in message


def test_a_preview_spares_a_name_that_some_elements_have_and_still_corrects_a_typo():
    notes = {"note": "a", "lines": [{"n": 1}]}, {"lines": [{"note": "b"}]}
    assert problems_of("any lines where (note exists)", *notes) == []
    assert "did you mean earlier.band" in problems_of("any earlier where (bandd = 'g')", STAR)[0]


@pytest.mark.parametrize(
    ("text", "event", "words"),
    [
        ("fee > '0x1000'", {"fee": "0x9"}, "'0x9' and '0x1000' are ordered as text"),
        ("fee between '0x10' and '0x200'", {"fee": "0x1f"}, "ordered as text"),
        ("fee > '0x0'", {"fee": "0x00"}, "ordered as text"),
        ("fee > '0x0a'", {"fee": "0x0F"}, "in one case"),
        ("paid < field(cap)", {"paid": "0xf0", "cap": "0x100"}, "ordered as text"),
        ("any t where (fee > '0x1000')", {"t": [{"fee": "0x9"}]}, "ordered as text"),
        ("owner = '0xAB'", {"owner": "0xab"}, "'0xab' differs from '0xAB' only in case"),
        ("owner not in ('Ann', 'Bob')", {"owner": "ANN"}, "lower(owner)"),
        ("tags contains all ('a', 'b')", {"tags": ["a", "B"]}, "only in case"),
        ("a = field(b)", {"a": "Süd", "b": "SÜD"}, "only in case"),
        ("path ends with '.json'", {"path": "a.JSON"}, 'add "ignore case"'),
        ("any t where (to = 'Ann')", {"t": [{"to": "ann"}]}, "only in case"),
    ],
)
def test_a_value_that_is_not_read_as_it_looks_gets_a_hint(text, event, words):
    assert words in hint_of(text, event)


@pytest.mark.parametrize(
    ("text", "event"),
    [
        ("any earlier where (band = 'r')", STAR),
        ("any earlier where (gone exists)", STAR),
        ("any none where (latest.band = 'g')", STAR),
        ("any item where (item.id = 1)", {"item": [{"item": {"id": 2}}, {"id": 1}]}),
        ("word > '0x00ff'", {"word": "0x0009"}),
        ("value > '0x0'", {"value": "0x14d1"}),
        ("any items where (price > 5)", {"price": 9, "items": []}),
        ("tags contains all ('a', 'b')", {"tags": ["a", "B", "b"]}),
        ("tags not in ('a')", {"tags": ["A", "a"]}),
        ("owner = '0xAB'", {"owner": "0xcd"}),
        ("tags in ('a', 'b')", {"tags": ["a", "B"]}),
        ("lower(owner) = 'ann'", {"owner": "Ann"}),
        ("path ends with '.json' ignore case", {"path": "a.JSON"}),
        ("\"$key\" = '//4='", {"$key": b"\xff\xfe"}),
        ("\"$key\" = 'YWJj'", {"$key": "YWJj"}),
        ("\"$key\" = 'other'", {"$key": "Süd"}),
        ("blob = 'abc'", {"blob": b"abc"}),
    ],
)
def test_a_right_filter_gets_no_hint(text, event):
    assert hint_of(text, event) is None


def test_a_preview_does_not_report_values_of_another_case():
    assert problems_of("unit = 'mW'", {"unit": "mW"}, {"unit": "MW"}) == []
