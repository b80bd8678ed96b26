"""A nested index decides only the expressions of an event's survivors, which changes no answer."""

import random

import pytest

from tests.contract.support import rows
from tests.support.index.block_matching import check, opened, scanned
from tests.support.index.costly_filters import COSTLY, draw_record
from tests.support.index.shortcuts import eager_shortcuts
from tests.support.seeds import seeds
from tocsin.index.engines.block.matcher import BlockMatcher
from tocsin.index.engines.block.translation.side_indexes import nested, truths
from tocsin.index.primitives.text.pattern_index import PatternIndex

NESTED = (
    *COSTLY["other elements"],
    *("any a where (count(y) < {n} or x * {c} > 99)", "any a where (s matches 'X[{n}-9]( w)?|{c}' and x > 0)"),
    *("any a where (not s glob 'X{n}*?' and y != {c})", "any a where (upper(s) = 'X{n} W' or x within ({n}, {c}))"),
    *("any a where (s has 'x{n}' and length(s) * {c} > 99)", "any a where (x < field(y) or y = {c})"),
    *(
        "any a where (not y within (0, {n}, {c}))",
        "any m where (@ % {c} = {n})",
        "any a where (b is object or x = {c})",
    ),
    *("any a where (x > 0 and any b where (z * {c} > 60))", "any a where (x = {c} and false)", "any a where (true)"),
    "at least 2 of (m % {c} = 1 and m > 0, t matches 'X{n}.*|{c}', any a where (x * {c} > 99), any a where (x = {n}))",
    "at least 2 of (m = {n} and u exists, m = {n} and u exists, s has 'x{n}' or a.x = {c}, * = {c})",
)


@pytest.mark.parametrize("seed", seeds(4, 40))
def test_surviving_expressions_give_the_oracles_scores(seed, monkeypatch):
    rng, matches = random.Random(seed), 0
    if seed % 2:
        monkeypatch.setattr(truths, "MAX_PAIRS", 40)
        monkeypatch.setattr(nested, "MAX_PAIRS", 40)
    scopes = *["k = {k}"] * 8, "k in ({k}, 7)", "k > {k}", "not k = {k}"
    for count, tenants in ((6, 3), (120, 20)):
        filters = [
            f"{rng.choice(scopes)} and {rng.choice(('', '', 'not '))}({rng.choice(NESTED)})".format(
                k=rng.randrange(tenants), n=rng.randrange(3), c=rng.randrange(2, 99)
            )
            for _ in range(count)
        ]
        records = [draw_record(rng, tenants) for _ in range(16)]
        with eager_shortcuts(rng):
            matches += check(filters, records, records[:1], records[1:4])
    assert matches > 5


def tenants_of(costly):
    return [f"k = {n} and {costly.format(n=n + 2)}" for n in range(2 * nested.MIN_EXPRESSIONS)]


@pytest.mark.parametrize(
    "costly",
    [
        "any a where (x > 0 and t matches '.* (w|x{n}).*')",
        "any a where (x > 0 and any b where (x > 0 and t matches '.* (w|x{n}).*'))",
        "at least 2 of (x > 0 and t matches '.* (w|x{n}).*', x < {n} and x != 0, x = -{n} or y = 1)",
    ],
)
def test_re2_gets_only_the_pattern_of_the_events_tenant(costly, monkeypatch):
    confirmed, confirm = set(), PatternIndex.confirm
    monkeypatch.setattr(PatternIndex, "confirm", lambda *call: confirmed.update(call[1]) or confirm(*call))
    matcher, fields = opened(*tenants_of(costly)), {"x": 1, "t": "v w"}
    records = [{"k": k, **fields, "a": [{}, {**fields, "b": [{}, fields]}]} for k in (3, 70)]
    assert [match[:2] for match in rows(matcher, scanned(matcher, records))] == [(0, 3), (1, 70)]
    assert len(confirmed) == 2
    assert min(confirmed) >= 0, "no bucket is matched"


def test_only_an_event_with_many_survivors_searches_the_nested_index(monkeypatch):
    filters = tenants_of("any a where (x % {n} = 1)")
    records = [{"k": k, "a": [{"x": 1}, {"x": 2}]} for k in (5, list(range(len(filters))), 9)]
    assert check(filters, records) == len(filters) + 2
    matcher, sizes, match = opened(*filters), [], BlockMatcher.match
    block = scanned(matcher, records)
    monkeypatch.setattr(BlockMatcher, "match", lambda *call: sizes.append(call[1].size) or match(*call))
    rows(matcher, block)
    assert sizes == [3, 2], "the events, and then the elements of one"
