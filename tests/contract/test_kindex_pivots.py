"""The K-index merges an attribute's lists to select the pivot: it skips more, and loses no match."""

import random

import pytest

from tests.contract.support import agree
from tocsin.index.engines import engine_named
from tocsin.schemas.expression import And, In, NotIn, Or, Range
from tocsin.schemas.records import Event, Subscription

pytestmark = [pytest.mark.every_engine, pytest.mark.parametrize("name", ["kindex-dnf", "kindex-cnf", "interval"])]


@pytest.mark.parametrize("has_range", [False, True])
def test_a_rare_attribute_leads_although_another_has_several_lists(name, has_range):
    rng = random.Random(1)

    def contract(i):
        broad = Range("n", ge=rng.randrange(64)) if has_range else In("n", tuple(rng.sample(range(60, 68), 3)))
        return Subscription(f"s{i:04}", And((In("a", (1,)), In("b", (1,)), In("rare", (i % 500,)), broad)))

    event = Event({"a": (1,), "b": (1,), "rare": (7,), "n": (62,) if has_range else (61, 62, 63)})
    counters = agree(engine_named(name), [contract(i) for i in range(2000)], [event]).counters
    assert counters.read < counters.entries / 50


def test_an_attribute_counts_once_for_each_literal_on_it(name):
    a, b, c = (In("tag", (value,)) for value in "abc")
    other = In("other", (1,))
    expressions = [
        And((a, other, In("third", (1,)))),
        And((a, b, c)),
        And((a, In("tag", ("a", "b")), other)),
        And((Or((a, other)), Or((b, In("third", (1,)))))),
        And((Range("n", gt=1), Range("n", lt=5), NotIn("tag", ("c",)))),
        NotIn("tag", ("c",)),
    ]
    events = [
        Event({"tag": tuple(tags), "n": (0, 7), **more})
        for tags in ("a", "ab", "abc", "bc")
        for more in ({}, {"other": (1,)})
    ]
    agree(engine_named(name), [Subscription(f"s{i}", one) for i, one in enumerate(expressions)], events)
