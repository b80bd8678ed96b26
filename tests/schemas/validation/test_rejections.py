"""A proven mistake is rejected in text that is being written, and the decoder of stored subscriptions accepts it."""

import json
import re
import warnings

import msgspec
import pytest

from tocsin import Matcher, ValidationError
from tocsin.index.tools.explain.explanation import explain
from tocsin.index.tools.explain.json_output import explanation_to_dict
from tocsin.schemas.codecs.json_codec import decode_subscription, encode_subscription
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.semantics.lint.analysis import lint_subscription

pytestmark = pytest.mark.core

ENGLISH = {
    "settings": {"analysis": {"analyzer": {"default": {"type": "english"}}}},
    "mappings": {"properties": {"t": {"type": "text"}}},
}
MANY_WARNINGS = " or ".join(f"a.{n} = 1" for n in range(9))


def lint(record):
    found = []
    lint_subscription("s", json.dumps(record).encode(), warn=found.append)
    return found


def assert_rejected(record, code, path, remedy):
    with pytest.raises(ValidationError, match=re.escape(remedy)) as raised:
        lint(record)
    assert (raised.value.code, raised.value.path[: len(path)]) == (code, path)
    stored = decode_subscription("s", json.dumps(record).encode())
    with pytest.raises(ValidationError, match=re.escape(remedy)):
        lint_subscription("s", json.dumps(record).encode())  # as in the job, which looks for no warnings
    assert lint_subscription("s", encode_subscription(stored), warn=lambda _: None) == stored


@pytest.mark.parametrize(
    ("text", "code", "remedy"),
    [
        ("lower(tenant) != 'Acme'", "value.impossible", "as 'acme'"),
        (f"{MANY_WARNINGS} or upper(a) like 'k%'", "value.impossible", "as 'K'"),
        ("any b where (lower(a) matches 'Lee.*')", "value.impossible", "as 'lee'"),
        ("unaccent(a) = 'Müller'", "value.impossible", "write 'Muller'"),
        ("words(a) = 'e-mail'", "value.impossible", 'use "has"'),
        ("weekday(at) in (0, 6)", "value.impossible", "7 for Sunday"),
        ("weekday(at, 'EST') between 0 and 4", "value.impossible", "7 for Sunday"),
        ("abs(a) = -1", "value.impossible", "no such result"),
        ('"$headers.n" > 3', "value.impossible", 'to_number("$headers.n")'),
        ("to_time(a) - to_time(b) < 300", "value.impossible", "age(a) - age(b)"),
        ("example.com/team = 'x'", "value.impossible", "in double quotes"),
        (r"a glob '\.\cmd.exe'", "pattern.syntax", "write \\\\"),
        ("zip = 01067", "filter.syntax", "'01067'"),
        ("a in (1,500) or b in (250,000)", "filter.syntax", "250000"),
    ],
)
def test_a_filter_that_has_no_right_reading_is_rejected(text, code, remedy):
    assert_rejected({"filter": text}, code, "$.filter", remedy)
    assert_rejected({"filter": "x = 1", "scope": text}, code, "$.scope", remedy)
    assert_rejected({"filter": "x = 1", "alert": {"on_change": True, "until": text}}, code, "$.alert.until", remedy)


@pytest.mark.parametrize(
    "text",
    [
        *(r"a glob 'x\.y'", r"a glob 'C:\*'", "weekday(at) in (0, 6, 7)", "hour(at, 'EST') = 1", "a in (1,500)"),
        *("lower(a) in ('Lee', 'lee')", "lower(a) matches 'Lee|lee'", "day(at) between 0 and 15"),
        "weekday(at) between 5 and 0",
    ],
)
def test_a_filter_that_can_be_meant_only_gets_a_warning(text):
    assert lint({"filter": text})


def test_the_field_of_an_element_is_no_part_of_a_record():
    assert lint({"filter": 'any items where ("$key" > 3)'}) == []


@pytest.mark.parametrize("end", ["0001-01-01T00:00:00Z", "0001-01-01", "1970-01-01T01:00:00+01:00", "1970-01-01"])
def test_an_unset_time_is_rejected_only_as_the_end(end):
    assert_rejected({"filter": "a = 1", "not_after": end}, "validity.range", "$.not_after", "unset time")
    assert lint({"filter": "a = 1", "not_before": end}) == []


@pytest.mark.parametrize(
    ("query", "mapping", "remedy"),
    [
        ({"query_string": {"query": "not level:debug"}}, None, "write the operator as NOT"),
        ({"match": {"t": "run"}}, ENGLISH, "stem()"),
        ({"match": {"t": "น้ำท่วม"}}, None, 'a filter with "has"'),
    ],
)
def test_a_query_that_is_known_to_match_wrongly_is_rejected(query, mapping, remedy):
    assert_rejected({"bool_query": query, "mapping": mapping}, "import.unsupported", "$.bool_query", remedy)


def test_a_query_that_reads_no_terms_needs_no_analyser():
    assert lint({"bool_query": {"exists": {"field": "t"}}, "mapping": ENGLISH}) == []


@pytest.mark.parametrize(("shape", "wrong"), [("lower(a) = 'n{}'", "lower(a) = 'N1'"), ("zip = 1{}", "zip = 01067")])
def test_one_mistake_among_many_subscriptions_of_its_shape_is_rejected(shape, wrong):
    filters = {f"s{n}": shape.format(n) for n in range(200)} | {"s77": wrong}
    matcher = Matcher()
    with warnings.catch_warnings(action="error"), pytest.raises(ValidationError, match="subscription 's77'"):
        matcher.add_many(filters)
    assert len(matcher) == 0


def test_the_explanation_of_a_stored_unset_end_is_plain_json():
    stored = decode_subscription("s", b'{"filter": "a = 1", "not_after": "0001-01-01T00:00:00Z"}')
    fields = explanation_to_dict(explain(stored, decode_event(b'{"a": 1}', 10**15)))
    assert b"in the year 1" in msgspec.json.encode(fields)
