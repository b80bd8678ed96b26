"""`tocsin.check` tells a rule editor what a subscription reads, what it costs, and what is probably wrong with it."""

import json
import warnings

import pyarrow as pa
import pytest
from typer.testing import CliRunner

import tocsin
from tocsin import Limits, Subscription, ValidationError, check
from tocsin.index.primitives.jit.kernel import Kernel
from tocsin.stream.apps.cli.command_table import app

pytestmark = pytest.mark.core

COSTLY = "note matches '.*[a-m ].{19}a'"


def test_the_fields_are_those_of_the_filter_the_scope_and_the_policy():
    record = {
        "filter": "lower(a) = 'x' and b > field(c) and any items where (sku = 'k') and a exists",
        "scope": "tenant = 't'",
        "alert": {"per": "host", "on_change": True, "until": "calm exists"},
    }
    assert check(record).fields == ("a", "b", "c", "items", "items.sku", "tenant", "calm", "host")
    assert check({"filter": "true", "alert": {"changed": "to_number(price)"}}).fields == ("price",)
    assert check({"event_pattern": {"detail": {"state": ["on"]}}}).fields == ("detail.state",)
    assert check(Subscription("s", "a = 1", scope="b = 2")).fields == ("a", "b")


def test_the_cost_is_the_one_that_the_limit_bounds():
    assert check("a = 1 and b > 2 and text has 'storm'").cost == 0
    cost = check(COSTLY).cost
    assert check(COSTLY, limits=Limits(cost=int(cost) + 1)).cost == cost > 20
    with pytest.raises(ValidationError) as raised:
        check(COSTLY, limits=Limits(cost=int(cost) - 1))
    assert raised.value.code == "subscription.too_costly"
    assert check({"filter": COSTLY, "scope": "a % 7 = 1"}).cost == cost + 1


@pytest.mark.parametrize(
    ("record", "code", "path"),
    [
        ({"filter": "price > 5 and not price > 3"}, "filter.constant", "$.filter"),
        ({"filter": "hour(at) >= 22 and hour(at) < 6"}, "filter.constant", "$.filter"),
        ({"filter": "a = 1", "scope": "a != 1"}, "filter.constant", "$"),
        ({"filter": "ship != field(bill)"}, "filter.absence", "$.filter"),
        ({"filter": "tier <> 'gold'"}, "filter.absence", "$.filter"),
        ({"filter": "a in (1,500)"}, "filter.syntax", "$.filter"),
        ({"filter": "type = 'invoice.*'"}, "pattern.wildcard", "$.filter"),
        ({"filter": "type like 'invoice.*'"}, "pattern.wildcard", "$.filter"),
        ({"filter": r"a glob 'x\.y'"}, "pattern.syntax", "$.filter"),
        ({"filter": "a = 1", "scope": "items.0.sku = 'k'"}, "attribute.misread", "$.scope"),
        ({"filter": "due < field(CURRENT_DATE)"}, "attribute.misread", "$.filter"),
        ({"filter": '"$header.x" exists'}, "attribute.misread", "$.filter"),
        ({"filter": "hour(at, 'EST') = 1"}, "derive.zone", "$.filter"),
        ({"filter": "a = 1", "not_after": "1970-01-21T14:00:00Z"}, "validity.range", "$.not_after"),
        ({"filter": "a = 1", "alert": {"per": "lower(a)", "cooldown": "1m"}}, "attribute.misread", "$.alert"),
        ({"filter": "a = 1 and b > 2", "alert": {"per": "c", "on_change": True}}, "alert.run_end", "$.alert"),
        ({"expression": tocsin.parse_filter("lower(a) = 'X'")}, "value.impossible", "$.expression"),
        ({"bool_query": {"range": {"a": {"gte": 1, "relation": "intersects"}}}}, "import.ambiguous", "$.bool_query"),
    ],
)
def test_a_warning_has_its_code_and_is_only_returned(record, code, path):
    with warnings.catch_warnings(action="error"):
        first = check(record).warnings[0]
    assert (first.code, first.path[: len(path)]) == (code, path)
    with pytest.warns(tocsin.AmbiguousQueryWarning) as issued:
        tocsin.Matcher().add_many({"s": record})
    assert first.message in str(issued[0].message)


def test_what_a_matcher_rejects_is_rejected():
    with pytest.raises(ValidationError) as raised:
        check("lower(a) = 'X'")
    assert raised.value.code == "value.impossible"


def test_samples_show_what_preview_shows(tmp_path):
    events = [{"data": {"amount": 250}, "status": "200", "host": {"name": "a"}}] * 3
    filter_ = "data.ammount > 100 or status = 200"
    result = check({"filter": filter_, "alert": {"per": "host", "cooldown": "1m"}}, events=events)
    found = [(one.attribute, one.kind, one.events, one.nearest) for one in result.problems]
    expected = [("data.ammount", "absent", 3, "data.amount"), ("status", "wrong_type", 3, None)]
    assert found == [*expected, ("host", "misread", 3, None)]
    (file := tmp_path / "events.jsonl").write_text("\n".join(map(json.dumps, events)))
    preview = CliRunner().invoke(app, ["preview", filter_, str(file), "--json"])
    assert json.loads(preview.stdout)["problems"] == vars(result)["problems"][:2]
    assert check(filter_, events=pa.Table.from_pylist(events)).problems == result.problems[:2]
    assert check(filter_).problems == ()


def test_events_outside_the_scope_affect_nothing():
    record = {"filter": "secrt = 1 or items.0.sku = 'k'", "scope": "tenant = 'a'"}
    own, foreign = {"tenant": "a"}, {"tenant": "b", "secret": 1, "items": {"0": {"sku": "k"}}}
    assert check(record, events=[own, foreign]) == check(record, events=[own])
    assert check(record, events=[own]).warnings
    assert [check(record, events=some).events for some in ([own, foreign], [foreign])] == [1, 0]
    assert not check(record, events=[foreign | own]).warnings


def test_a_customers_limits_do_not_apply_to_samples_and_an_invalid_sample_is_named():
    assert not check("a = 1", limits=Limits(record_bytes=30), events=[{"a": 1, "b": "x" * 50}]).problems
    with pytest.raises(ValidationError, match="event 1: "):
        check("a = 1", events=[{"a": 1}, "{"])
    with pytest.raises(TypeError, match="list"):
        check("a = 1", events={"a": 1})


def test_the_command_without_an_event_prints_the_same():
    text = "items.0.sku = 'k' and a % 7 = 1"
    result = CliRunner().invoke(app, ["check", text, "--scope", "tenant = 'a'"])
    assert result.exit_code == 0
    assert json.loads(result.stdout) == vars(check({"filter": text, "scope": "tenant = 'a'"}))


def test_it_calls_no_kernel(monkeypatch):
    monkeypatch.setattr(Kernel, "__call__", None)
    tree = tocsin.parse_filter("a has 'x' and b matches 'y.*' and c in cidr '10.0.0.0/8'")
    assert len(check({"expression": tree}, events=[{"a": "x"}]).problems) == 2
