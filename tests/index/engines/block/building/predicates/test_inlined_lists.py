"""A rarely used list is part of the posting that tests it, unless its clause is posted under it."""

import json
import random

import pytest

from tests.e2e.oracle import answer, as_subscriptions
from tocsin import Matcher
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.records import Subscription


def listed(values):
    return f"({', '.join(map(str, values))})"


@pytest.mark.parametrize(
    ("template", "length", "stored"),
    [
        ("kind = {n} and place in {places}", 32, 0),
        ("kind = {n} and place not in {places}", 32, 0),
        ("kind = {n} and place in {places}", 33, 200),
        ("place in {places}", 5, 200),
        ("place in {places} and price > 1", 5, 200),
    ],
)
def test_only_long_lists_and_access_sets_are_predicates(template, length, stored):
    rng = random.Random(1)
    texts = [template.format(n=n, places=listed(rng.sample(range(100), length))) for n in range(200)]
    parts = BlockEngine().build([Subscription(f"{n:03}", parse_filter(text)) for n, text in enumerate(texts)])
    assert len(parts["in_start"]) - 1 == stored


@pytest.mark.core
def test_rules_with_several_lists_give_the_oracles_answers():
    rng = random.Random(2)

    def test(name):
        values = rng.sample(range(60), rng.choice((1, 4, 5, 20, 32, 33)))
        if rng.random() < 0.25:
            return f"{name} not in {listed(values)}"
        return f"{name} in {listed(f'{value}^{rng.choice((1, 1, 0.5, -2))}' for value in values)}"

    filters = {f"{n:03}": " and ".join(map(test, "abcdefghijkl"[: rng.choice((1, 2, 4, 12))])) for n in range(150)}
    events = [{name: rng.sample(range(60), rng.choice((0, 1, 6, 6, 6))) for name in "abcdefghijkl"} for _ in range(40)]
    matcher, oracle = Matcher(), as_subscriptions(filters)
    matcher.add_many(filters)
    expected = [answer(oracle, event, len(filters)) for event in events]
    for top in (None, 3):
        one_by_one = [matcher.match(json.dumps(event), top=top) for event in events]
        for found in (one_by_one, matcher.match_many(events, top=top)):
            assert [[(one.id, one.score) for one in own] for own in found] == [own[:top] for own in expected]
