"""A dot matches a line break in filter text, and a tree or a stored text keeps the meaning that RE2 gives it."""

import json
import random

import pytest
import re2

from tocsin import Matcher, format_filter, from_bool_query, parse_filter
from tocsin.schemas.codecs.json_codec import decode_subscription, encode_subscription
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.filters import dots, parser
from tocsin.schemas.functions.patterns import compile_pattern, full_match
from tocsin.stream.apps.client.writing.encoding import subscription_value

pytestmark = pytest.mark.core

PIECES = (*"..ab*+?|()[]^\n'", r"\.", "\\\\", r"\Q", r"\E", "[:alpha:]", "(?s)", "(?-s)", "(?i)", "(?s:", "(?is)")
VALUES = ["", *(first + second for first in ("", *"ab.\n]") for second in "ab.\n"), "a\nb", "a.b", "\n\n\n"]
RUN = {"per": "host", "on_change": True, "resolved": True}


def valid_patterns(count):
    draw = random.Random(0)
    while count:
        pattern = "".join(draw.choices(PIECES, k=draw.randrange(1, 7)))
        try:
            compile_pattern(pattern)
        except ValidationError:
            continue
        count -= 1
        yield pattern


def matches(record, event):
    matcher = Matcher()
    matcher.add_many({"s": record})
    return bool(matcher.match(event))


def test_a_written_pattern_means_what_re2_makes_of_it_with_dots_that_match_line_breaks():
    options = re2.Options()
    options.dot_nl = True
    for written in valid_patterns(3000):
        expected = [re2.fullmatch(written, value, options) is not None for value in VALUES]
        assert [full_match(dots.read_pattern(written), value) for value in VALUES] == expected, written


def test_every_pattern_of_a_tree_survives_filter_text_and_the_stored_form():
    for pattern in valid_patterns(600):
        tree = {"op": "matches", "attribute": "a", "pattern": pattern}
        text = format_filter(tree)
        assert parse_filter(text) == tree
        assert parser.parse_filter(text).pattern == pattern
        record = {"filter": "b = 1", "scope": text, "alert": RUN | {"until": text}}
        written = decode_subscription("s", json.dumps(record).encode())
        stored = json.loads(encode_subscription(written))
        assert stored["scope"] == stored["alert"]["until"]
        assert stored["scope"].endswith(" matches '" + pattern.replace("'", "''") + "'")
        assert decode_subscription("s", json.dumps(stored).encode()) == written


@pytest.mark.parametrize(
    ("record", "expected"),
    [
        ({"filter": "log matches '.*timeout.*'"}, True),
        ({"filter": "log matches '(?i).*TIME[a-z]+.*'"}, True),
        ({"filter": "log matches '(?-s).*timeout.*'"}, False),
        ({"filter": "true", "scope": "log matches '.*timeout.*'"}, True),
        ({"expression": {"op": "matches", "attribute": "log", "pattern": ".*timeout.*"}}, False),
        ({"expression": parse_filter("true"), "scope": "log matches '.*timeout.*'"}, False),
        ({"expression": parse_filter("true"), "scope": t"log matches '.*' {'timeout'} '.*'"}, True),
        ({"expression": parse_filter("true"), "scope": "log matches '(?s).*timeout.*'"}, True),
    ],
)
def test_a_line_that_ends_in_a_line_break(record, expected):
    assert matches(record, {"log": "read timeout"})
    assert matches(record, {"log": "read timeout\n"}) is expected


def test_an_imported_query_keeps_its_meaning_as_text():
    query = {"regexp": {"log": "a.b"}}
    mapping = {"properties": {"log": {"type": "keyword"}}}
    printed = format_filter(from_bool_query(query, mapping))
    for value in ("a-b", "a\nb"):
        assert matches(printed, {"log": value}) == matches({"bool_query": query, "mapping": mapping}, {"log": value})


@pytest.mark.parametrize(("written", "expected"), [("a.", True), ("(?-s)a.", False)])
def test_a_scope_that_is_an_argument_beside_a_tree_is_filter_text(written, expected):
    record = subscription_value({"expression": parse_filter("true")}, {"scope": f"log matches '{written}'"})
    assert matches(json.loads(record), {"log": "a\n"}) is expected


@pytest.mark.parametrize("until", ["log matches '.*calm.*'", "log matches '(?-s).*calm.*'"])
def test_until_is_shown_as_it_was_written(until):
    matcher = Matcher()
    matcher.add("s", "load > 90", alert=RUN | {"until": until})
    assert matcher.get("s").alert["until"] == until


def test_only_the_patterns_of_a_text_are_respelt():
    text = """a = 'matches ''.''' and "matches '.'" = '.' /* matches '.' */ and b.matches = '.' -- matches '.'\nor """
    assert dots.to_stored_text(text + "c MATCHES /* x */ 'it''s.'") == text + "c MATCHES /* x */ '(?s)it''s.'"
