"""An imported query finds a number or a boolean whether or not the event quotes it, as Elasticsearch does."""

import json

import pytest

from tocsin import from_bool_query
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.semantics.reference.oracle import match_subscription, matches

pytestmark = pytest.mark.core

VALUES = (503, 5.25, -5, 200, True, False)


@pytest.mark.parametrize(
    ("query", "kind", "found"),
    [
        ({"query_string": {"query": "a:>=500"}}, None, [503]),
        ({"range": {"a": {"lt": 6}}}, None, [5.25, -5]),
        ({"terms": {"a": [503, True]}}, None, [503, True]),
        ({"prefix": {"a": "5"}}, "keyword", [503, 5.25]),
        ({"prefix": {"a": "5"}}, "text", [503, 5.25, -5]),
        ({"prefix": {"a": {"value": "T", "case_insensitive": True}}}, "keyword", [True]),
        ({"simple_query_string": {"query": "50*", "fields": ["a"]}}, "keyword", [503]),
        ({"wildcard": {"a": "?0?"}}, "keyword", [503, 200]),
        ({"wildcard": {"a": "*e"}}, "keyword", [True, False]),
        ({"regexp": {"a": "5[0-9]+|false"}}, "keyword", [503, False]),
        ({"range": {"a": {"gte": "3", "lt": "g"}}}, "keyword", [503, 5.25, False]),
        ({"range": {"a": {"gte": "3", "lt": "g"}}}, None, [503, 5.25, False]),
    ],
)
def test_quotes_around_a_value_make_no_difference(query, kind, found):
    tree = from_bool_query(query, kind and {"properties": {"a": {"type": kind}}})
    for spell in (lambda value: value, json.dumps):
        events = [decode_event(json.dumps({"a": spell(value)}).encode()) for value in VALUES]
        assert [value for value, event in zip(VALUES, events, strict=True) if matches(tree, event)] == found


PREFIXES = [{"prefix": {"a": "5"}}, {"prefix": {"b": "t"}}]


@pytest.mark.parametrize(
    ("query", "options"),
    [
        ({"bool": {"must": PREFIXES}}, {"mode": "threshold", "threshold": 1}),
        ({"bool": {"should": PREFIXES}}, {"mode": "threshold", "threshold": 1}),
        ({"bool": {"should": [*PREFIXES, {"term": {"c": "x"}}], "minimum_should_match": 2}}, {}),
        ({"nested": {"path": "n", "query": {"prefix": {"n.b": "t"}}}}, {}),
    ],
)
def test_a_clause_still_counts_as_one_and_has_no_weight(query, options):
    subscription = decode_subscription("s", json.dumps({"bool_query": query, **options}).encode())
    events = [{"a": 503, "b": True, "n": {"b": True}}, {"a": "5", "b": "t", "n": {"b": "t"}}, {"a": [5, "5"]}]
    scores = [match_subscription(subscription, decode_event(json.dumps(one).encode())) for one in events]
    assert [score is not None for score in scores] == [True, True, False]
