"""Ordinary records are bound in columns, and unusual ones are left over. `tests.fuzz.loading` checks the results."""

import json
from unittest.mock import Mock

import pytest

from benchmarks.workloads.saved_searches import KINDS, SavedSearches
from tests.support.index.bound_templates import bind
from tocsin.index.primitives.columns.byte_rows import ByteRows
from tocsin.index.updates.loading import loader, tracing
from tocsin.index.updates.loading.splitting import split_records
from tocsin.schemas.codecs.json_codec import decode_subscription

pytestmark = pytest.mark.core

SHARED = ", ".join(f"'v{number}'" for number in range(40))


def test_a_record_is_split_into_its_shape_and_its_literals():
    record = (
        rb"""{"filter":"\"a 1\" = 'it''s' /* '2 */ or b2 > -1.5 or c = 1e5", "mode":"all","labels":{"7":"\u00e9"}}"""
    )
    [family] = split_records(ByteRows.of([record]), 1)
    assert family.shape == record.replace(b"it''s", b"\1").replace(b"1.5", b"\3").replace(rb"\u00e9", b"\1")
    assert family.columns == [["it''s"], [1.5], ["é"]]


def test_records_with_a_marker_or_a_malformed_literal_are_left_out():
    records = [b'{"a":"x"}', b'{"a":"\1"}', b'{"a":"\xff"}', b"", b'{"a":"\\q"}', b'{"a":"y"}']
    [family] = split_records(ByteRows.of(records), 1)
    assert (family.rows.tolist(), family.columns) == ([0, 5], [["x", "y"]])


def test_a_record_that_ends_anywhere_is_split_without_reading_past_it():
    record = rb"""{"filter":"a = '\u00e9''' /* 1 */ or \"b\" = 1.5 -- c\n","x":"\\"}"""
    for end in range(1, len(record)):
        assert [family.rows.tolist() for family in split_records(ByteRows.of([record[:end]] * 2), 1)] in ([], [[0, 1]])


@pytest.mark.parametrize("text", ["a = 'x{}'^0", "a in ('x{}'^0, 'y'^2)", "t has 'w{}'^0 and b = 1"])
def test_a_weight_of_zero_does_not_keep_rows_from_being_bound(text):
    assert bind([{"filter": text.format(row)} for row in range(40)], lints=True) == [list(range(40))]


@pytest.mark.parametrize("kind", KINDS)
def test_nearly_all_saved_searches_are_bound(kind):
    source = SavedSearches()
    assert sum(map(len, bind([KINDS[kind](source) for _ in range(700)], lints=True))) > 650


@pytest.mark.parametrize(
    "body",
    [
        {"filter": "a = 'x#' and b between 1 and 1#", "priority": "1#.5", "labels": {"user": "u#"}, "topic": "t#"},
        {"filter": "a in ('x#'^1#, 'y'^0.#5)", "scope": "tenant = 't#'", "not_after": "21#-01-01T00:00:00Z"},
        {"filter": "t has any ('Größe#', 'w# x') and t has prefix 'p#'", "alert": {"cooldown": "1m"}},
        {"filter": f"a = 'x#' /* it's */ and b in ({SHARED}) and hour(at) between 22 and 2 and (c + d) * 2 > 1"},
        {"filter": "a = 'x#'^2", "scope": "b in ('y#'^4, 'z'^2.5)"},
        {"filter": "a starts with 'x#' or b > 1#^1#", "mode": "relaxed"},
        {"filter": "a = 'x#'^0.#1 and t has 'w#'^1# and b > 1^2.#1", "mode": "threshold", "threshold": 0.75},
        {"filter": "a in ('x#'^1#, 'y'^0.#5) or t has all ('v', 'w#')^2#", "mode": "threshold", "threshold": 0.5},
        {"expression": {"op": "range", "attribute": "at", "type": "time", "ge": "21#-01-01T00:00:00Z"}},
    ],
)
def test_the_values_of_each_row_need_no_further_template(body):
    text = json.dumps(body).replace('"1#.5"', "1#.5")
    assert bind([json.loads(text.replace("#", str(row))) for row in range(10, 60)], lints=True) == [list(range(50))]


@pytest.mark.parametrize(
    ("usual", "unusual"),
    [
        ("a between 1 and 1#", "a between 9 and 8"),
        ("a in ('x#', 'y')", "a in ('y', 'y')"),
        ("a = 'x#'", "a = 'it''s'"),
        ("t has all ('x#', 'y')", "t has all ('Y', 'y')"),
        ("t has 'x#'", "t has '#x'"),
        ("t has 'x#' within 3 words of 'y'", "t has '#x' within 3 words of 'y'"),
        ("p within 5 km of (#, 2)", "p within 5 km of (91, 2)"),
        ("a = 'x#' and a != 'y'", "a = 'y' and a != 'y'"),
        ("a in (1,#)", "a in (1,000)"),
        ("lower(a) = 'x#'", "lower(a) = 'X'"),
    ],
)
def test_an_unusual_row_is_left_over_even_if_it_is_the_first(usual, unusual):
    filters = [unusual, *(usual.replace("#", str(number)) for number in range(2, 82)), unusual]
    assert bind([{"filter": text} for text in filters], lints=True) == [list(range(1, 81))]


@pytest.mark.parametrize(
    "body",
    [
        {"filter": "a = 1", "labels": {"filter": "price < 9.90", "scope": "0.0000001"}},
        {"labels": {"note": "}]"}, "bool_query": {"term": {"scope": "1.10"}}},
        {"event_pattern": {"a": ["x"]}, "labels": {"scope": "1.10"}},
    ],
)
def test_a_number_keeps_its_spelling_in_an_inner_field_named_like_a_filter(body):
    assert bind([body] * 40) == [list(range(40))]


def test_a_number_that_ends_in_an_escaped_digit_stays_in_the_shape():
    record = rb'{"filter":"a = 1.50\u0031"}'
    [family] = split_records(ByteRows.of([record]), 1)
    assert (family.shape, family.columns) == (record, [])


@pytest.mark.parametrize(
    "make_body",
    [
        lambda whole, decimal: {"filter": f"price < {whole} and p within {decimal} km of (1, 2)"},
        lambda whole, decimal: {"priority": whole, "filter": f"p within {decimal} km of (1, 2)"},
    ],
)
def test_a_site_is_not_bound_to_a_literal_that_explains_it_by_chance(make_body):
    bodies = [make_body(1500 + 7 * row, 1.5 if row < 40 else 2.5) for row in range(160)]
    assert bind(bodies) == [list(range(160))]


@pytest.mark.parametrize("text", ["(a = 'x'^2 or b = 'y')^{} and n between {} and {}", "(n in ({1}^2, {2}))^{0}"])
def test_a_product_of_weights_is_not_bound_to_a_literal_that_explains_it_by_chance(text):
    bodies = [{"filter": text.format(2 + row % 2, 4 + row, 5 + 2 * row)} for row in range(80)]
    assert bind(bodies) == []


def test_a_value_that_is_at_no_site_gets_a_template_for_each_of_its_values():
    bodies = [{"filter": f"a = {row} and b glob '{'xy'[row % 2]}*z'"} for row in range(80)]
    assert sorted(bind(bodies)) == [list(range(0, 80, 2)), list(range(1, 80, 2))]


def test_ranges_across_midnight_and_within_a_day_have_different_templates():
    hours = ["22 and 2", "3 and 21"]
    bodies = [{"filter": f"a = {row + 100} and hour(at) between {hours[row % 2]}"} for row in range(80)]
    assert sorted(bind(bodies)) == [list(range(0, 80, 2)), list(range(1, 80, 2))]


def consecutive(rows, length):
    return [{"filter": f"a in ({', '.join(map(str, range(row * length, (row + 1) * length)))})"} for row in range(rows)]


def test_long_lists_need_more_rows_for_a_template():
    bodies = consecutive(2 * loader.MIN_ROWS, loader.MANY_COLUMNS + 1)
    assert (bind(bodies[1:]), bind(bodies)) == ([], [list(range(len(bodies)))])


def test_a_run_of_consecutive_values_is_passed_once_to_find_unused_ones(monkeypatch):
    monkeypatch.setitem(vars(loader.roles.VALUE), "vary", vary := Mock(wraps=loader.roles.VALUE.vary))
    assert bind(consecutive(40, 200)) == [list(range(40))]
    assert 200 <= vary.call_count <= 400


def test_many_literals_with_several_sites_are_confirmed_in_few_decodings(monkeypatch):
    monkeypatch.setattr(tracing, "decode_subscription", decode := Mock(wraps=decode_subscription))
    texts = [" or ".join(f"a in ('x{n}', 'y')^{2 + 64 * row + n}" for n in range(64)) for row in range(40)]
    assert bind([{"filter": text} for text in texts]) == [list(range(40))]
    assert decode.call_count == 2 + 2 * 6


def test_the_largest_weight_of_required_words_is_each_rows_own():
    weights = [(2, 5), (5, 2)] * 40
    bodies = [
        {"filter": f"t has all ('x'^{x}, 'w{row}'^{y}) and a = 1", "mode": "threshold", "threshold": 0.5}
        for row, (x, y) in enumerate(weights)
    ]
    assert sorted(bind(bodies)) == [list(range(0, 80, 2)), list(range(1, 80, 2))]


def test_the_callers_check_sees_each_topic():
    bodies = [{"filter": f"a = {row}", "topic": f"t{row % 3}"} for row in range(60)]
    assert bind(bodies, accepts=lambda one: one.topic != "t0") == [[row for row in range(60) if row % 3]]


def test_nothing_is_bound_for_an_engine_without_a_compiled_form():
    assert bind([{"filter": f"a = {row}"} for row in range(60)], "counting") == []


def test_a_wrong_template_binds_no_row(monkeypatch):
    def swap_sources(*given):
        template = trace(*given)
        return template._replace(sources=[one and one._replace(column=1 - one.column) for one in template.sources])

    bodies, trace = [{"filter": f"a = 'x{row}' and b = 'y{row}'"} for row in range(40)], loader.trace
    assert bind(bodies) == [list(range(40))]
    monkeypatch.setattr(loader, "trace", swap_sources)
    assert bind(bodies) == []
