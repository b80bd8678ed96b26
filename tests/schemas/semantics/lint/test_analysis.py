"""A valid subscription that misses silently gets a warning with a remedy, and a sound one gets none."""

import re
import warnings
from datetime import UTC, datetime
from itertools import combinations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import tocsin
from tests.support.schemas.mistakes import mistakes_of
from tests.support.strategies import expressions, rich_expressions, rich_subscription
from tocsin import AmbiguousQueryWarning, Matcher, ValidationError
from tocsin.schemas.codecs.json_codec import encode_subscription
from tocsin.schemas.expression import And, Not, Or
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.semantics.lint.analysis import lint_subscription
from tocsin.schemas.semantics.lint.leaf_mistakes import LeafReview, is_ordinary, review_leaf
from tocsin.schemas.semantics.lint.witnesses import may_be_constant
from tocsin.schemas.semantics.logic.constant_core import constant_core

pytestmark = pytest.mark.core

NOW = datetime(2026, 1, 1, tzinfo=UTC)


def warnings_of(record):
    return mistakes_of({"filter": record} if isinstance(record, str) else record)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("plan <> 'free'", '"<>" also holds if plan is absent; add "and plan exists"'),
        ("a = 1 and 5 <> lower(`x y`) + 0 or b = 2", "never has a result"),
        ("a = 1 AND \"x y\" NOT ILIKE 'k%'", '"not ilike" also holds if "x y" is absent'),
        ("due <> time '2026-01-01'", "also holds if due is absent"),
        (r"dir like 'C:\%'", "the backslash escapes the %"),
        ("kind like 'order.*'", "the * in 'order.*' is no wildcard of \"like\""),
        ("file ilike '*.log'", "write %"),
        ("kind glob 'order.%'", 'no wildcard of "glob"; write *'),
        ("path glob '+/door'", "the level + in"),
        ("path like 'home/#'", "use starts with"),
        ("subject in ('a', 'orders.>')", "the level > in 'orders.>'"),
        ("mqtt.topic = 'home/+/door'", "use matches"),
        ("current_date > date '2026-01-01'", "current_date is read as the name of a field"),
        ("due < field(CURRENT_TIME)", "age("),
        ('"$headers.n" > 3', 'write to_number("$headers.n")'),
        ('"$key" in (7, 8)', "or put the value in single quotes"),
        ('"$headers.retry" != false', "never compares with a boolean; put the value in single quotes"),
        ('"$headers.n" + 1 > 3', 'because "$headers.n" is a string'),
        ('"$topic" > field(length(a))', "never compares with a number"),
        ('"$key.id" exists', "have no fields"),
        ("\"$header.tenant\" = 'a'", "$headers.NAME"),
        ("\"$Topic\" = 'a'", "$topic"),
        ("a = 1 or substring(zip, 1, 2) = 10", "substring(zip, 1, 2) is always a string"),
        ("a = 1 or length(zip) starts with '5'", "is always a number"),
        ("a = 1 or length(zip) < 0", '"length(zip) < 0" never holds'),
        ("a = 1 or substring(zip, 1, 2) != '100' and b = 1", "always holds"),
        ("a = 1 or ended - to_time(begun) > 60", "age(a) - age(b)"),
        ("at least 1 of (a = 1, ship != field(bill))", "add: and ship exists and bill exists"),
        ("hour(at) >= 22 and hour(at) < 6", 'join them with "or"'),
        ("a = 1 and time_of_day(at) > '22:00' and time_of_day(at) <= '06:00'", "no single time"),
        ("not (weekday(at) = 6 and weekday(at) = 7)", "no single time"),
        ("price > 5 and not price > 3", 'no event can match this filter because of "price > 5" and "not price > 3"'),
        ("a = 1 or a != 1", "every event matches this filter"),
    ],
)
def test_a_mistake_gets_a_warning_with_a_remedy(text, message):
    assert [found for found in warnings_of(text) if message in found]
    in_until = warnings_of({"filter": "load > 1", "alert": {"on_change": True, "until": text}})
    assert in_until == [f"in until, {found}" for found in warnings_of(text)]
    assert warnings_of({"filter": "load > 1", "scope": text}) == [f"in scope, {found}" for found in warnings_of(text)]


@pytest.mark.parametrize(
    "text",
    [
        *("plan != 'free'", "plan strong <> 'free'", "plan <> 'free' and plan exists", "plan is null or plan <> 1"),
        *("not plan <> 'free'", "a = '<>' and b != 1 -- <>", "a like 'x%' and a not like 'xy%'", "n > 0 and n <> 5"),
        *(r"rate like '10\%'", r"a like 'x\%' escape '\'", r"a like 'x%\%'", "a like '*%'", "a like '***'"),
        *("rate glob '10%'", "a glob '*%'", "a glob '%20x'", r"a glob '\[^x]'", "a glob '[a^]'", "a glob 'c++/*'"),
        *("a glob 'x/[+]/y'", "url = 'x/#'", "topic = 'a+b/c#'", "subject = 'ticket #'"),
        *("current_time > 30", '"CURRENT_DATE" exists', "a = 'CURRENT_DATE'", "\"$schema\" = 'v'", '"$keyword" = 1'),
        *('to_number("$key") > 3', "\"$key\" in ('7', 7)", '"$headers.a" exists', "\"$headers\".* contains 'x'"),
        *('length("$key") > 3', "age(a) - age(b) < 5", "to_time(a) > field(to_time(b))", "count(a) > 1"),
        *("a != field(b) and b exists", "a = field(b)", "not a != field(b)", "a is distinct from field(b)"),
        *("hour(at) >= 22 or hour(at) < 6", "hour(at) >= 9 and hour(at) < 17", "hour(at) between 22 and 6"),
        *("hour(a) > 20 and hour(b) < 6", "hour(a, 'Asia/Tokyo') > 20 and hour(a) < 16", "tags = 'a' and tags = 'b'"),
        *("true", "false", "a exists and a != 1", "price > 5 and price < 3"),
    ],
)
def test_a_sound_filter_gets_none(text):
    assert warnings_of(text) == []


def test_a_filter_is_read_within_its_scope():
    (message,) = warnings_of({"scope": "tenant = 'a'", "filter": "tenant != 'a' and n > 1"})
    assert message.startswith("no event in the scope can match this filter because of")
    assert warnings_of({"scope": "plan exists", "filter": "plan <> 'free'"}) == []
    runs = {"per": "host", "on_change": True}
    assert warnings_of({"scope": "env in ('a', 'b')", "filter": "env = 'a' and n > 1", "alert": runs}) != []
    assert warnings_of({"scope": "env = 'a'", "filter": "n > 1", "alert": runs}) == []


def test_in_a_partial_mode_predicates_may_exclude_each_other():
    assert warnings_of({"filter": "hour(at) > 20 and hour(at) < 6", "mode": "relaxed"}) == []
    assert len(warnings_of({"filter": "a = 1 and length(b) < 0", "mode": "relaxed"})) == 1


def test_an_imported_rule_means_what_its_own_system_means():
    assert warnings_of({"event_pattern": {"topic": ["a/+/b"]}}) == []
    query = {"bool": {"must": {"term": {"a": 1}}, "must_not": {"term": {"a": 1}}}}
    assert "no event can match" in warnings_of({"bool_query": query})[-1]


@pytest.mark.filterwarnings("ignore:Generating overly large repr")
@settings(max_examples=300)
@given(st.data())
def test_the_quick_test_passes_every_constant_filter_on(data):
    expression = data.draw(data.draw(st.sampled_from([expressions, rich_expressions]))(4))
    assert may_be_constant(expression) or constant_core(expression) is None


@pytest.mark.filterwarnings("ignore:Generating overly large repr")
@settings(max_examples=300)
@given(rich_subscription("s", 5))
def test_the_analysis_accepts_every_valid_subscription(subscription):
    assert lint_subscription("s", encode_subscription(subscription), warn=str).mode == subscription.mode


@pytest.mark.parametrize("operand", ["lower(a)", "lower(a.0)", "lower(`$keys`)", "lower(length(a))", "upper(a)"])
@pytest.mark.parametrize("values", ["'x', 'é ς', ''", "'x', 'Y'", "'İ'", "'x', 1", "true"])
def test_of_lists_on_a_change_of_case_only_sound_ones_are_spared_the_review(operand, values):
    leaf = parse_filter(text := f"{operand} in ({values})")
    is_sound = text == "lower(a) in ('x', 'é ς', '')"
    assert is_ordinary(leaf) == is_sound
    assert not is_sound or review_leaf(leaf) == LeafReview()


def test_the_quick_test_passes_every_contradiction_of_two_leaves_on():
    texts = """a = 1; a in (1.0, 'ab'); a strong != 1; a exists; a > 0; a between 1 and 1; a >= ''; a within (1)
        a contains 'A' ignore case; a starts with 'a'; a glob '*'; a has 'ab'; lower(a) = 'ab'; a is explicit null
        at least 1 of (a = 1, a = 'ab'); a contains all (1, 'ab'); a has 'AB  cd'; a has 'ab cd'
        stem(a, 'english') has 'ab'; * = 1; a.* exists; a = 'AB'; lower(a) in ('AB', 'i̇', 1); a = 'İ'"""
    leaves = [parse_filter(text) for text in re.split("[;\n]", texts)]
    for pair in combinations([*leaves, *map(Not, leaves)], 2):
        for expression in (And(pair), Or(pair)):
            assert may_be_constant(expression) or constant_core(expression) is None, expression


@pytest.mark.parametrize(
    "text",
    [
        "a in (1, 2) and a != 3",
        "a has 'x z' and a has none ('y')",
        "a > 1 and a != 5",
        "a contains 'x' and not lower(a) = 'y'",
    ],
)
def test_the_quick_test_stops_usual_exceptions(text):
    assert not may_be_constant(parse_filter(text))


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        *(("paid and n > 1", "write paid = true"), ("n > 1 or not paid", "write paid = true")),
        *(("a strong != field(b)", '"exists"'), ("a strong not like 'x%'", '"exists"')),
        ("a strong != time '2026-01-01'", '"exists"'),
    ],
)
def test_a_rejection_names_the_remedy(text, remedy):
    with pytest.raises(ValidationError, match=remedy):
        parse_filter(text)


@pytest.mark.parametrize(
    ("text", "event", "found"),
    [
        ("source = 'shop'", {"$headers": {"ce_source": "shop"}}, '"$headers.ce_source"'),
        ("\"$headers.tenant\" = 'a'", {"$headers": {"Tenant": "a"}}, '"$headers.Tenant"'),
        ("\"$headers.ce_type\" = 'a'", {"specversion": "1.0", "type": "a"}, "write type"),
    ],
)
def test_an_explanation_points_to_the_other_part_of_the_record(text, event, found):
    matcher = Matcher()
    matcher.add("s", text)
    assert matcher.explain("s", event).predicates[0].hint.endswith(found)


def test_a_record_takes_an_imported_tree():
    matcher, tree = Matcher(), tocsin.from_event_pattern({"kind": [{"prefix": "re"}]})
    matcher.add_many({"s": {"expression": {"op": "not", "arg": tree}}, "t": {"expression": tree}})
    assert [matcher.get(id_).filter for id_ in "st"] == ["not kind starts with 're'", "kind starts with 're'"]


def test_a_matcher_warns_once_of_a_group_that_nobody_has():
    matcher = Matcher()
    matcher.add_many({"a": {"filter": "x = 1", "labels": {"brand": '"shop":'}}, "b": "x = 2"})
    with warnings.catch_warnings(record=True, action="always") as caught:
        for label in ("brand", "shop", "shop", "brand"):
            matcher.match({"x": 2}, group_by=label)
    assert [str(one.message).split(",")[0] for one in caught] == ["group_by is 'shop'"]


def test_a_matcher_warns_once_of_matches_that_share_the_absent_key():
    matcher = Matcher()
    matcher.add("run", "x = 1", alert={"per": "host", "on_change": True})
    matcher.add("many", "x = 2", alert={"per": "host", "cooldown": "1h"})
    with warnings.catch_warnings(action="error"):
        matcher.notify([{"x": 2, "host": "a"}, {"x": 3}], [NOW] * 2)
    with pytest.warns(RuntimeWarning, match="ignored 1 match without the key") as caught:
        matcher.notify([{"x": 1}], [NOW])
    assert len(caught) == 1
    with pytest.warns(AmbiguousQueryWarning, match="and host exists") as caught:
        assert [len(matcher.notify([{"x": 2}], [NOW])[0]) for _ in range(2)] == [1, 0]
    assert len(caught) == 1
