"""An explanation says when a predicate probably misreads the event, and its remedies work."""

import json
import re

import pytest

from tests.support.stream.console import in_process
from tocsin import Matcher
from tocsin.index.tools.attribute_problems import find_attribute_problems
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.filters.parser import parse_filter

pytestmark = pytest.mark.filterwarnings("ignore:.*not a position")

POLICY = {"event_pattern": {"kind": ["paid"]}, "dialect": "sns"}
DELIVERED = {"MessageAttributes": {"kind": {"Type": "String", "Value": "paid"}}}


def explained(body, event):
    matcher = Matcher()
    matcher.add_many({"s": body})
    return matcher.explain("s", event)


@pytest.mark.parametrize(
    ("body", "event", "hint"),
    [
        ("a matches '(?-s).*full.*'", {"a": "failed\ndisk full\n"}, "remove (?-s)"),
        ("lower(a) not matches '(?-s)(?i).*error.*'", {"a": ["", "7\nError"]}, "remove (?-s)"),
        ("a matches 'ok'", {"a": "ok\r\n"}, "matches one line"),
        ("any a where (b matches '(?-s)x.*')", {"a": [{"b": "x\ny"}]}, "(?-s)"),
        ("length(a) >= 1", {"a": ["x", "y"]}, "length counts the characters"),
        ("length(a.b) - 1 > 5", {"a": {"b": []}}, "a.b is an array"),
        ("a.0.b = 1", {"a": [{"b": 1}]}, "no positions; a.b tests all"),
        ('"a[100]" = 1', {"a": [1]}, "no positions; a tests all"),
        ("a.b.c > 1", {"a": {"b": '{"c": 2}'}}, "a.b is a string of JSON text"),
        ("a.* = 2", {"a": '{"c": 2}'}, "a is a string of JSON text"),
        ("a != 'x'", {"a": '["x"]'}, "a is a string of JSON text"),
        ("any a where (b = 1 and c = 2)", {"a": '[{"b": 1, "c": 2}]'}, "a is a string of JSON text"),
        ("at least 1 of (b = 1, c > field(a.c))", {"a": '{"c": 2}', "c": 3}, "a is a string of JSON text"),
        ({"event_pattern": {"body": {"n": [1], "m": [2]}}}, {"body": '{"n": 1}'}, "body is a string of JSON text"),
        (POLICY, {"kind": {"DataType": "String.Array", "StringValue": '["paid"]'}}, "flatten it to its StringValue"),
        (POLICY, DELIVERED["MessageAttributes"], "flatten it to its Value"),
        (POLICY, DELIVERED, "with kind in MessageAttributes"),
        (POLICY, {"Records": [{"Sns": DELIVERED}]}, "with kind in Records.Sns.MessageAttributes"),
        (POLICY, {"Message": '{"kind": "paid"}'}, "its Message is a string of JSON text"),
        (POLICY, {"Records": [{"body": json.dumps(DELIVERED)}]}, "its Records.body is a string of JSON text"),
    ],
)
def test_the_hint_names_the_cause(body, event, hint):
    assert hint in str(explained(body, event).predicates[0].hint)


@pytest.mark.parametrize(
    ("text", "value"),
    [
        *(("a matches '(?s).*x.*'", "1\nx"), ("a matches '.*x.*'", "1\n2"), ("length(a) > 9", "abc")),
        *(("a.0 = 1", {"0": 2}), ("a.b = 1", "[INFO] up"), ("a = '[1]'", "[1]"), ("a contains 'x'", "[1]")),
        *(("a = 1", {"Type": "dog", "Value": 3}), ("b = 1", None), ("* = 1", [2])),
        *(("a = '[2]'", "[1]"), ("any a where (Value = 'x')", {"Type": "String", "Value": "y"})),
    ],
)
def test_there_is_no_hint_without_such_a_cause(text, value):
    assert explained(text, {"a": value}).predicates[0].hint is None


def test_check_and_preview_show_hints():
    event = json.dumps({"log": "a\nb", "body": '{"n": 1}'})
    text = "log matches '(?-s).*b' and body.n = 1"
    assert in_process("check", text, "-", "--explain", stdin=event).stdout.count("  hint: ") == 2
    misread, absent = find_attribute_problems(parse_filter(text), [decode_event(event.encode())])
    assert (misread.kind, "(?-s)" in misread.message) == ("misread", True)
    assert (absent.kind, "JSON text" in absent.message) == ("absent", True)


def test_a_rare_hint_does_not_hide_a_common_wrong_type():
    events = [decode_event(json.dumps({"a": value}).encode()) for value in ("[1]", "7", "8")]
    (problem,) = find_attribute_problems(parse_filter("a > 1"), events)
    assert (problem.kind, problem.events) == ("wrong_type", 3)


@pytest.mark.parametrize("value", [46095, "46095", 20526, *(1773446400 * 1000**power for power in range(4))])
def test_a_remedy_for_a_number_gives_its_time(value):
    message = explained("a = date '2026-03-14'", {"a": value}).predicates[0].wrong_type
    remedies = re.findall(r"from_epoch_\w+\(.*?\)(?= for|$)", message)
    assert [explained(f"{call} = date '2026-03-14'", {"a": value}).matches for call in remedies].count(True) == 1


@pytest.mark.parametrize("value", [2026, 20260314, 20260314080000])
def test_digits_of_a_date_are_not_taken_for_an_epoch_time(value):
    assert "epoch" not in explained("a = date '2026-03-14'", {"a": value}).predicates[0].wrong_type
