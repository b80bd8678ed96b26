"""Reading an AND one argument at a time builds the same segment as normalizing it whole."""

import random

import numpy as np

from tocsin.index.block.compiler.clauses import ClauseReader
from tocsin.index.block.compiler.conjuncts import ConjunctReader
from tocsin.index.block.writing.builder import build_parts
from tocsin.schemas.expression import And, Exists, ExplicitNull, In, Not, NotExists, Or, StartsWith, Within
from tocsin.schemas.records import Subscription


def conjuncts(name):
    return [
        In(name, (1,)),
        In(name, (True,)),
        In(name, (1.0, "1"), (2.0, -0.5)),
        Or((In(name, (1,), (3.0,)), In(f"{name}2", (2,), (0.25,)))),
        NotExists(name),
        StartsWith(name, "x"),
        Or((And((Exists(name), Not(Within(name, ("x",))))), ExplicitNull(name))),
        And((In(name, (1,)), In(f"{name}2", (2,)))),
        Or((Exists(name), NotExists(name))),
        Or(()),
    ]


def test_the_segment_is_the_same(monkeypatch):
    rng = random.Random(1)
    drawn = (And(tuple(rng.choice(conjuncts(name)) for name in rng.choices("abcde", k=3))) for _ in range(300))
    population = [Subscription(f"s{i:03}", one, not_after=rng.choice((None, 5))) for i, one in enumerate(drawn)]
    parts = build_parts(population)
    monkeypatch.setattr(ConjunctReader, "read", lambda *_: None)
    np.testing.assert_equal(parts, build_parts(population))


def test_values_may_be_subclasses_of_float_and_str():
    def build(*values):
        return build_parts([Subscription("s", And((In("a", values), StartsWith("b", "x"))))])

    np.testing.assert_equal(build(np.float64(1.5), np.str_("x")), build(1.5, "x"))


def test_clauses_share_the_nodes_of_an_equal_argument():
    reader = ClauseReader()
    (first,), (second,) = (reader.clauses(Subscription("s", And((In("a", (n,)), conjuncts("b")[6])))) for n in (1, 2))
    assert first.args[1] is second.args[1]
