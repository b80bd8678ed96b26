"""Every engine applies a scope as the oracle does, or rejects the subscription."""

import random

import msgspec
import pytest

from tests.contract.support import (
    KEYWORDS,
    RANKED,
    agree,
    boolean_engines,
    dense_cnf,
    dense_event,
    dense_leaf,
    dense_population,
    dense_tree,
    engine,  # noqa: F401 - a fixture
    expressible,
)
from tests.support.index.built_segment import build_segment
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.engines.classic.labelled.dewey import Dewey
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.expression import And, In, Or, Range
from tocsin.schemas.records import Subscription

TENANT = In("tenant", ("a",))


@boolean_engines
@pytest.mark.every_engine
def test_scoped_subscriptions_have_the_oracles_matches_and_scores(engine):  # noqa: F811
    rng = random.Random(0)
    scopes = [And(()), Or(()), *(make(rng) for make in (dense_leaf, dense_leaf, dense_tree) * 4)]
    partial = [
        Subscription(f"p{i:03d}", And((In("p", (i % 7,)), Range("q", gt=i % 5))), 0, *mode)
        for i in range(20)
        for mode in [[("relaxed", None), ("threshold", 0.5)][i % 2]]
    ]
    population = [*dense_population(rng, dense_cnf, 60), *partial]
    scoped = expressible(engine, [msgspec.structs.replace(one, scope=rng.choice(scopes)) for one in population])
    assert len(scoped) >= 40
    agree(engine, scoped, [dense_event(rng) for _ in range(70)])


@pytest.mark.parametrize("make", [*RANKED.values(), *KEYWORDS.values(), lambda: Dewey(as_written=True)])
def test_the_specialised_engines_reject_a_scope(make):
    supported = Range("x", gt=1) if make in RANKED.values() else In("x", (1,))
    plain, scoped = Subscription("plain", supported), Subscription("scoped", supported, scope=supported)
    assert expressible(make(), [plain, scoped]) == [plain]


def test_an_engine_that_knows_nothing_of_scopes_is_given_none():
    class Foreign:
        name, build, open = "foreign", BlockEngine().build, BlockEngine().open

    with pytest.raises(ValidationError, match="'b' has a scope, which the engine 'foreign' cannot") as rejected:
        build_segment(Foreign(), [Subscription("a", TENANT), Subscription("b", TENANT, scope=TENANT)])
    assert list(rejected.value.errors) == ["b"]


def test_a_scope_is_indexed_like_the_same_condition_without_weight_in_the_filter():
    tenants = [In("tenant", (n % 50,), (0.0,)) for n in range(200)]
    filters = [Or((In("x", (n % 7,)), Range("y", gt=n))) for n in range(200)]
    pairs = list(enumerate(zip(tenants, filters, strict=True)))
    scoped = BlockEngine().build([Subscription(f"{n:03d}", own, scope=tenant) for n, (tenant, own) in pairs])
    inline = BlockEngine().build([Subscription(f"{n:03d}", And(pair)) for n, pair in pairs])
    assert {name: part.tobytes() for name, part in scoped.items()} == {n: p.tobytes() for n, p in inline.items()}
