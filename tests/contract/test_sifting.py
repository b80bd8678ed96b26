"""A true record predicate is dropped if its own guards fail, which changes no answer."""

import json
import random

import pytest

from tests.contract.support import expected, numbered, rows
from tests.contract.test_two_phases import opened, scanned
from tests.support.planning import planned
from tests.support.seeds import seeds
from tocsin.index.engines.block.matching.chunks.translated_block import ENTRIES
from tocsin.index.engines.block.translation import translator
from tocsin.index.events.event_block import EventBlock
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.filters.parser import parse_filter

CHEAP = ("k = {n}", "k in ({n}, 7)", "k > {n}", "k != {n}", "t contains '{n}'", "lower(t) = 'x{n}'", "u exists")
COSTLY = (
    *("any a where (x > {n} and not y = {n})", "any a where (not x = {n})", "k < field(a.x * {n})"),
    *("any a where (x = {n} and any b where (not z = {n}))", "upper(t) has 'x{n}' within 1 words of 'w'"),
    *("t matches 'X[0-{n}].*'", "length(t) > {n}", "u is explicit null"),
)
SHAPES = (
    "{0} and {2}",
    "{0} and not {2}",
    "{2}",
    "({0} or {1}) and {2}",
    "{0} and {2} or {1} and {3}",
    "not {0} and ({2} or {3})",
)


def draw_filter(rng):
    tests = (rng.choice(pool).format(n=rng.randrange(3)) for pool in (CHEAP, CHEAP, COSTLY, COSTLY))
    return rng.choice(SHAPES).format(*tests)


def draw_record(rng):
    def draw_elements(draw):
        return [draw() for _ in range(rng.randrange(4))]

    def draw_inner():
        return {"z": rng.randrange(3)}

    fields = {"k": rng.sample(range(4), rng.choice((1, 1, 2))), "t": f"X{rng.randrange(3)}{rng.choice(('', ' w'))}"}
    fields["a"] = draw_elements(lambda: {"x": rng.randrange(4), "y": rng.randrange(3), "b": draw_elements(draw_inner)})
    return {name: one for name, one in (fields | {"u": rng.choice((1, None))}).items() if rng.random() < 0.9}


@pytest.mark.parametrize("seed", seeds(2, 20))
def test_sifted_predicates_give_the_oracles_scores(seed, monkeypatch):
    monkeypatch.setattr(translator, "MANY_TRUTHS", 0)
    rng = random.Random(seed)
    for count in (2, 3, 5, 8, 20, 200):
        filters, records = [draw_filter(rng) for _ in range(count)], [draw_record(rng) for _ in range(30)]
        matcher, population = opened(*filters), numbered(map(parse_filter, filters))
        for some in (records, records[:1]):
            events = [decode_event(json.dumps(record).encode()) for record in some]
            wanted = expected(population, events)
            assert rows(matcher, scanned(matcher, some)) == wanted, filters
            assert rows(matcher, EventBlock.from_events(events)) == wanted, filters


def test_an_event_gets_only_the_conditions_of_its_own_account():
    matcher = opened(*(f"account = {n} and any order where (total > {n} and not region = 'x')" for n in range(300)))
    records = [{"account": n, "order": [{"total": 500, "region": "x"}, {"total": 400}]} for n in range(10)]
    assert [match[:2] for match in rows(matcher, scanned(matcher, records))] == [(n, n) for n in range(10)]
    assert planned(matcher, scanned(matcher, records))[0].size[ENTRIES] < 10 * len(records)
