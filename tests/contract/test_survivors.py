"""Costly predicates are decided only for the pairs that survive their guards, which changes no answer."""

import random
from unittest.mock import Mock

import pytest

from tests.contract.support import rows
from tests.support.index.block_matching import check, opened, scanned
from tests.support.index.costly_filters import COSTLY, draw_record
from tests.support.planning import planned
from tests.support.seeds import seeds
from tocsin.index.engines.block.matching.chunks.translated_block import ENTRIES, HITS, REQUESTS
from tocsin.index.engines.block.translation import translator
from tocsin.index.engines.block.translation.evaluators import derived
from tocsin.index.engines.block.translation.guards import derivation
from tocsin.index.engines.block.translation.stand_in_tables import conditions
from tocsin.index.engines.block.translation.strings import string_tests
from tocsin.index.engines.block.translation.survivors import batches
from tocsin.index.events import derived_texts
from tocsin.index.primitives.text.pattern_index import PatternIndex

CHEAP = (
    *["k = {k}"] * 12,
    *("k in ({k}, 7)", "k > {k}", "k != {k}", "t contains '{n}' and k = {k}", "lower(t) = 'x{n}'", "u exists"),
)
SHAPES = (
    *["{0} and ({2})"] * 6,
    *("{0} and not ({2})", "({0} or {1}) and ({2})", "{0} and ({2}) or {1} and ({3})", "{0} and ({2} or {3})"),
)


def draw_filter(rng, costly, tenants):
    pools = CHEAP, CHEAP, costly, costly
    tests = (
        rng.choice(own).format(k=rng.randrange(tenants), n=rng.randrange(3), c=rng.randrange(2, 99)) for own in pools
    )
    return rng.choice(SHAPES if rng.random() < 0.98 else ("{2}", "not {0} and ({2})")).format(*tests)


@pytest.mark.parametrize("kind", [*COSTLY, "all"])
@pytest.mark.parametrize("seed", seeds(2, 20))
def test_survivors_give_the_oracles_scores(seed, kind, monkeypatch):
    rng, costly = random.Random(seed), COSTLY.get(kind) or sum(COSTLY.values(), ())
    if seed % 2:
        monkeypatch.setattr(translator, "MANY_TRUTHS", 0)
        monkeypatch.setattr(translator, "FEW_MEMBERS", 0)
        monkeypatch.setattr(string_tests, "FEW_LISTED", 0)
        monkeypatch.setattr(derivation, "MAX_GUARDS", 3)
    matches = 0
    for count, tenants in ((3, 3), (20, 8), (100, 30)):
        filters = [draw_filter(rng, costly, tenants) for _ in range(count)]
        records = [draw_record(rng, tenants) for _ in range(12)]
        matches += check(filters, records, records[:1], records[1:2], records[2:5])
    assert matches > 5


@pytest.mark.parametrize(
    "costly",
    ["substring(t, 1, {c}) in ('ab' ^2, 'b' ^3)", "n * {c} > field(length(t))", "p within {c} km of (0, 0)"],
)
def test_a_block_of_several_batches_gives_the_oracles_scores(costly):
    """One event of the second block has too many survivors, so that block gets all members."""
    tenants = range(2 * batches.BATCH_MEMBERS + 9)
    filters = [f"k = {k} and {costly.format(c=k + 2)}" for k in tenants]
    points = [{"lat": 0.3, "lon": 0}, {"lat": 1, "lon": 1}]
    keys = [*reversed(tenants[:70]), 5, list(tenants)]
    records = [{"k": k, "t": ["ab", "b"], "n": (1 + n % 3) / 20, "p": points} for n, k in enumerate(keys)]
    assert check(filters, records[:-1], records[-3:]) > 50


def tenants_of(costly):
    return opened(*(f"k = {n} and {costly.format(n=n + 2)}" for n in range(300)))


@pytest.mark.parametrize(
    ("costly", "needs_python"),
    [
        ("any order where (total > {n} and not region = 'x')", False),
        ("any order where (total > {n} and not region contains 'x')", True),
        *(
            ("price * {n} + order.total > 9", False),
            ("price % {n} >= 0", False),
            ("t glob '*w*' and t glob '?*{n}*'", False),
        ),
        *(("p within {n} km of (1, 1)", False), ("t has 'v' within {n} words of 'w'", False)),
        *(("substring(t, 1, {n}) starts with 'v'", True), ("price * {n} > field(price)", True)),
    ],
)
def test_an_event_gets_only_the_results_of_its_own_tenant(costly, needs_python):
    fields = {"order": [{"total": 500, "region": "x"}, {"total": 400}], "price": 3, "p": [1, 1]}
    records = [{"k": k, "t": "v w 2 3 4 5", **fields} for k in range(4)]
    matcher = tenants_of(costly)
    assert [match[:2] for match in rows(matcher, scanned(matcher, records))] == [(k, k) for k in range(4)]
    size = planned(matcher, scanned(matcher, records))[0].size
    assert size[ENTRIES] + size[HITS] < 12 * len(records)
    assert (size[REQUESTS] > 0) == needs_python


@pytest.mark.parametrize("pattern", [r".*\b(w|x{n})\b.*", ".*[a-z]|{n}"], ids=["common literal", "no literal"])
def test_re2_gets_only_the_patterns_of_the_events_tenants(pattern, monkeypatch):
    confirmed, confirm = [], PatternIndex.confirm
    monkeypatch.setattr(PatternIndex, "confirm", lambda *call: confirmed.extend(call[1]) or confirm(*call))
    matcher, records = tenants_of(f"t matches '{pattern}'"), [{"k": k, "t": "v w"} for k in (3, 200, 3)]
    assert [match[:2] for match in rows(matcher, scanned(matcher, records))] == [(0, 3), (1, 200), (2, 3)]
    assert len(confirmed) == 2
    assert min(confirmed) >= 0, "no bucket is matched"


@pytest.mark.parametrize("others", [0, 5], ids=["whole block", "part of the block"])
def test_python_computes_only_the_function_of_each_events_tenant(others, monkeypatch):
    monkeypatch.setattr(derived_texts, "derived_values", call := Mock(wraps=derived_texts.derived_values))
    matcher = tenants_of("substring(t, {n}) = 'x'")
    records = [*[{"t": "cx"}] * others, {"k": 1, "t": "ax"}, {"k": 0, "t": "bx"}, {"k": 0, "t": "bx"}]
    assert [match[:2] for match in rows(matcher, scanned(matcher, records))] == [(others + 1, 0), (others + 2, 0)]
    assert [one.args[1:] for one in call.call_args_list] == [((2,), "bx"), ((3,), "ax")]


def test_each_tenant_gets_the_hour_in_its_own_zone():
    zones = [f"Etc/GMT{hours:+}" for hours in range(-12, 12)]
    filters = [f"k = {n} and hour(at, '{zone}') in (3 ^2, 4, 15)" for n, zone in enumerate(zones)]
    times = [f"2026-03-01T{hour:02}:30:00Z" for hour in range(0, 24, 3)]
    records = [{"k": [n, (n + 1) % 24], "at": [*times[n % 3 :], "2026-03-01T03:00:00", 5]} for n in range(24)]
    assert check(filters, records, records[:1]) > 24


def test_a_tenants_functions_are_computed_once_for_a_block(monkeypatch):
    monkeypatch.setattr(derived, "_add_members", add := Mock(wraps=derived._add_members))
    each = batches.BATCH_MEMBERS + 1
    matcher = opened(*(f"k = {n % 3} and substring(t, {n + 1}) = 'x'" for n in range(3 * each)))
    records = [{"k": n % 3, "t": "ax"} for n in range(9)]
    assert [match[:2] for match in rows(matcher, scanned(matcher, records))] == [(1, 1), (4, 1), (7, 1)]
    assert [len(call.args[0].args) for call in add.call_args_list] == [each] * 3


def test_overlapping_guards_do_not_repeat_a_function_in_many_batches(monkeypatch):
    monkeypatch.setattr(derived, "_add_members", add := Mock(wraps=derived._add_members))
    matcher, rng = tenants_of("substring(t, {n}) = 'x'"), random.Random(1)
    records = [{"k": [0, *rng.sample(range(1, 300), 60)], "t": "ax"} for _ in range(30)]
    assert len(rows(matcher, scanned(matcher, records))) == 30
    assert add.call_count == 1


def test_a_tenant_with_many_shapes_uses_the_grid():
    matcher = opened(*(f"k = {n % 3} and p within 1 km of ({n / 4}, 1)" for n in range(300)))
    records = [{"k": 1, "p": [{"lat": 1, "lon": 1}, {"lat": 2, "lon": 1}]}]
    assert [match[:2] for match in rows(matcher, scanned(matcher, records))] == [(0, 4)]
    assert matcher._side.shapes.candidates == 2


def test_an_event_without_the_input_does_not_need_its_tenants_functions():
    matcher = tenants_of("length(substring(t, {n})) > 1")
    assert planned(matcher, scanned(matcher, [{"k": 1}, {"k": 2, "t": "abcde"}]))[0].size[REQUESTS] == 1


def test_objects_are_counted_at_a_path_that_many_functions_read():
    filters = [*(f"k = {n} and abs(a - {n}) < 1" for n in range(70)), "k = 1 and count(a) = 2"]
    assert check(filters, [{"k": 1, "a": [{}, {}]}, {"k": 1, "a": [1, 2]}, {"k": 1}]) == 3


def test_a_formula_reads_exactly_the_values_of_an_array_of_any_length():
    records = [{"a": 0, "b": list(range(size)), "c": [size, size + 1]} for size in range(20)]
    assert check([*(f"a + b = {n}" for n in range(21)), "a + c < 0"], records) == sum(range(20))


def test_an_attribute_does_not_call_for_the_formulas_of_other_tenants():
    filters = [
        f"k = {n} and {one}" for n in range(70) for one in (f"abs(a % {n + 2}) < 1", f"not length(t) * {n} + a > 9")
    ]
    tables = opened(*filters, "abs(a - 1) > 3")._tables.tables
    assert len(tables.triggers.evaluator) == 1
    assert check(filters, [{"k": 1, "a": 6, "t": "x"}, {"k": [2, 3]}, {"a": 6}, {"k": 9, "a": 11, "t": "x"}]) == 5


def test_many_surviving_conditions_go_to_the_nested_index():
    filters = [f"any a where (not x = {n})" for n in range(conditions.SPARE_TESTS // 8)]
    matcher, records = opened(*filters), [{"a": [{"x": 1}, {"x": 1}]}] * 12
    assert planned(matcher, scanned(matcher, records[:1]))[0].size[REQUESTS] == 0
    assert planned(matcher, scanned(matcher, records))[0].size[REQUESTS] > 0
    assert len(rows(matcher, scanned(matcher, records))) == 12 * (len(filters) - 1)


def test_conditions_that_compile_alike_are_all_decided():
    filters = ["any a where (not x = 1 and not y = 2)", "any a where (not (x = 1 or y = 2))", "any a where (not x = 2)"]
    assert check(filters, [{"a": [{"x": 1}, {"x": 2}]}, {"a": [{"x": 2, "y": 2}, {"x": 2, "y": 2}]}]) == 3


@pytest.mark.parametrize("sizes", [(1, 1001, 1), (2, 500, 1), (2, 501, 1), (1, 40, 26), (3, 3, 3), (2, 0, 2)])
def test_a_formula_over_several_arrays_keeps_the_limit_on_pairs(sizes):
    record = {name: list(range(size)) for name, size in zip("abc", sizes, strict=True)}
    assert check(["a + b * c in (0, 2 ^2)", "a / b - c exists", "a - b + c > 3", "not a + b < 0"], [record]) > 0
