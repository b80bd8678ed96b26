"""Formulas that differ only in a constant are computed together, whatever they read, and give the oracle's answers."""

import json
import math
import random
from unittest.mock import Mock

import pytest

from tests.contract.support import agree, expected, numbered, rows
from tocsin import Matcher
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.engines.block.translation.evaluators import derived
from tocsin.index.engines.block.translation.functions import formula_table
from tocsin.index.engines.block.translation.side_indexes import compared_formulas, comparisons
from tocsin.index.events.event_block import EventBlock
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.records import Event

FORMULAS = (
    *("to_number(text) * {c} + ship > 20", "ship * {c} + to_number(text) > 20", "length(text) * {c} - ship > 2"),
    *("count(tags) * {c} + ship > 9", "hour(at) * {c} + ship > 30", "round(to_number(text) / {c}) % 3 in (1^2, 2)"),
    *("to_number(text) * {c} + 1 > 9 or to_number(text) * {c} + 2 = 4", "age(at, 'hours') * {c} + ship > 9"),
    *("cost > field(price * {c})", "price + {c} = field(cost)", "cost - ship <= field(to_number(text) * {c})"),
    *("abs(price - {c}) < field(length(text))", "cost >= field(price / ship + {c})"),
)
CONSTANTS = (0.5, 1, 1.25, *range(2, 34), 2**53 + 1)
NUMBERS = (0, 1, 2, 3, -3, 4, 2.5, 9, 14, 0.1)
AWKWARD = (True, "x", math.nan, math.inf, -math.inf, 2**53 + 2, 2**63 - 1, float(2**63), -(2**63), 1e308)


def population(formula, constants=CONSTANTS):
    return numbered(parse_filter(formula.format(c=constant)) for constant in constants)


def draw_event(rng, numbers, sizes):
    def draw(pool):
        return tuple({repr(value): value for value in rng.sample(pool, rng.choice(sizes))}.values())

    attributes = {name: draw(numbers) for name in ("price", "cost", "ship", "tags")}
    attributes["text"] = draw([*map(str, numbers), "01", " 1.0", 5])
    attributes["at"] = draw([f"1970-01-01T{hour:02}:00:00Z" for hour in range(0, 24, 5)])
    attributes = {name: values for name, values in attributes.items() if values}
    weights = {"text": tuple(rng.choice((-1.0, 0.5, 2.0)) for _ in attributes["text"])} if "text" in attributes else {}
    return Event(attributes, weights, None, rng.choice((None, 10**11)))


@pytest.mark.parametrize("formula", FORMULAS)
def test_any_values_get_the_oracles_answers(formula):
    rng, subscriptions = random.Random(1), population(formula)
    ordinary = [draw_event(rng, NUMBERS, (0, 1, 1, 1)) for _ in range(30)]
    others = [draw_event(rng, pool, (1, 1, 1, 3)) for pool in (NUMBERS, (*NUMBERS[2:], *AWKWARD)) for _ in range(12)]
    matcher = agree(BlockEngine(), subscriptions, ordinary)
    for events in (ordinary + others, *([event] for event in others)):
        assert rows(matcher, EventBlock.from_events(events)) == expected(subscriptions, events)


@pytest.mark.parametrize("formula", FORMULAS)
def test_no_formula_gets_columns_of_its_own(formula, monkeypatch):
    monkeypatch.setattr(derived, "_run_family", run_family := Mock(wraps=derived._run_family))
    monkeypatch.setattr(comparisons._ColumnTests, "find", compare := Mock())
    matcher = Matcher()
    matcher.add_many({str(n): formula.format(c=1 + n / 10) for n in range(40)})
    event = {"text": "12.5", "ship": 7, "price": 3, "cost": 5, "tags": [1, 2], "at": "2026-01-01T10:00:00Z"}
    assert matcher.match(event)
    assert all(matcher.match_many([json.dumps(event)] * 3))
    assert run_family.call_count <= 2, "each block may compute one family of all constants"
    assert not compare.called


def test_an_input_is_computed_only_for_the_events_that_pass_its_guards(monkeypatch):
    monkeypatch.setattr(formula_table, "extend_block", extend := Mock(wraps=formula_table.extend_block))
    formulas = ("kind = 1 and length(text) * {c} + ship > 20", "to_number(code) * {c} + ship > 20")
    subscriptions = numbered(parse_filter(formula.format(c=c)) for formula in formulas for c in range(2, 7))
    fields = ({"kind": n % 8, "text": "x" * n, "code": str(n % 5), "ship": n} for n in range(24))
    agree(BlockEngine(), subscriptions, [Event({name: (value,) for name, value in own.items()}) for own in fields])
    sizes = {(family.function, block.size) for (block, computed), _ in extend.call_args_list for family in computed}
    assert sizes == {("length", 3), ("to_number", 24)}


def test_integers_and_doubles_are_compared_exactly():
    filters = [f"a {sign} field(abs(b))" for sign in ("<", "<=", "=", ">=", ">")]
    numbers = (2**53, 2**53 + 1, 2**63 - 1, float(2**63), -(2**63), 0.5)
    agree(
        BlockEngine(),
        numbered(map(parse_filter, filters)),
        [Event({"a": (a,), "b": (b,)}) for a in numbers for b in numbers],
    )


def test_long_arrays_and_blocks_in_several_slices_get_the_oracles_answers(monkeypatch):
    monkeypatch.setattr(compared_formulas, "MAX_PAIRS", 8)
    subscriptions = population("cost > field(price * {c}) and to_number(text) * {c} + ship = 12", CONSTANTS[:4])
    arrays = [tuple(range(2, size)) for size in (3, 9, 20, 150)]
    events = [Event({"cost": own, "price": own, "text": tuple(map(str, own)), "ship": (2,)}) for own in arrays]
    agree(BlockEngine(), subscriptions, events[:3])
    agree(BlockEngine(), subscriptions, events)


def test_formulas_find_their_operands_in_events_of_any_width():
    rng, names = random.Random(3), [f"a{number}" for number in range(60)]
    formulas = ("{} * {c} + {} > 9", "abs({}) * {c} + to_number({}) > 9", "{} > field({} * {c})")
    filters = [one.format(*rng.sample(names, 2), c=c) for one in formulas * 10 for c in (0.5, 2, 3)]
    filters += [f"to_number(a0) * {c} + {name} > 9" for c, name in enumerate(names)]
    chosen = (rng.sample(names, width) for width in (0, 1, 2, 3, 30, 59, 60) * 3)
    events = [Event({name: rng.choice(((1,), (7,), ("4", 3))) for name in own}) for own in chosen]
    agree(BlockEngine(), numbered(map(parse_filter, filters)), events)
