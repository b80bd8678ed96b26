"""The benchmark of cost cliffs covers the table of predicates, and compares only workloads with equal matches."""

import pytest

from benchmarks.cliffs import run, scopes, tenants
from benchmarks.cliffs.measure import Row, Side, load, require_equal_matches
from tests.limits.cases import CASES


def test_every_predicate_and_function_is_measured():
    assert set(CASES) <= set(run.CASES)


def test_a_case_has_a_row_for_each_shape_text_and_size_of_call():
    assert [row.variant for row in tenants.compare_tenants("keywords", 0.02)] == [
        f"{shape}, {text}, {call}"
        for shape in ("scalars", "arrays")
        for text in ("ASCII", "other text")
        for call in ("one event", "blocks of 32")
    ]


def test_a_kind_of_scope_has_rows_for_each_costly_predicate():
    variants = [row.variant for row in scopes.compare_scoped("scope: a network", 0.012)]
    assert variants == [f"{name}, {call}" for name in scopes.COSTLY for call in ("one event", "blocks of 32")]


@pytest.mark.parametrize("name", scopes.SCOPES)
def test_a_scope_admits_only_the_events_of_its_tenant(name):
    scope, tenants = scopes.SCOPES[name], (1, 11, 257, 4999)
    found = load(map(scope.condition, tenants)).match_many(map(scope.fields, tenants))
    assert [[int(match.id) for match in own] for own in found] == [[0], [1], [2], [3]]


def test_sides_with_different_matches_are_rejected():
    with pytest.raises(AssertionError, match="different matches"):
        require_equal_matches("a", Side(load(["a = 1"]), [{"a": 1}]), Side(load(["a = 2"]), [{"a": 1}]))


def test_the_report_has_the_worst_row_of_the_worst_cases():
    rows = [Row("a", "x", 2, 1, 10), Row("a", "y", 30, 1, 10), Row("b", "x", 11, 1, 10), Row("c", "x", 1, 1, 10)]
    report = run.format_report(rows, 1)
    assert [line.split(" | ")[:2] for line in report.splitlines()[2:-2]] == [["| a", "y"]]
    assert report.endswith("exceed their target: a; b.")


@pytest.mark.exhaustive
def test_all_cases_run(capsys):
    run.main(["--scale", "0.02", "--rows", "1000"])
    printed = capsys.readouterr().out
    assert [name for name in run.CASES if f"| {name} |" not in printed] == []
