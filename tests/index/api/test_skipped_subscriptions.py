"""With ``on_error``, ``add_many`` adds the valid subscriptions and reports each of the others."""

import random

import pytest

from tocsin import Matcher, ValidationError
from tocsin.testing import MemoryClient

pytestmark = pytest.mark.filterwarnings("ignore:.*this id is repeated")

INVALID = ("a =", "a in ()", {"filter": "a = 1", "priority": float("nan")}, {"filter": "a = 1", "prioritty": 1})


@pytest.mark.parametrize("count", [10, 600])
@pytest.mark.parametrize("odd_ids", [[], ["", "x" * 5000], ["\ud800"]], ids=["valid", "lengths", "surrogate"])
def test_the_result_is_that_of_adding_them_one_by_one(count, odd_ids):
    rng = random.Random(count)
    pairs = [
        (f"s{rng.randrange(count)}", rng.choice(INVALID) if rng.random() < 0.05 else f"a = {n % 3} and b < {n}")
        for n in range(count)
    ]
    pairs += [(pairs[0][0], body) for body in INVALID]
    pairs[5:5] = [(id_, "a = 1 and b < 1") for id_ in odd_ids]
    bulk, single, rejected, expected = Matcher(), Matcher(), [], []
    bulk.add_many(pairs, on_error=lambda id_, error: rejected.append((id_, error.code)))
    for pair in pairs:
        try:
            single.add_many([pair])
        except ValidationError as error:
            expected.append((pair[0], error.code))
    assert rejected == expected
    assert bulk.subscriptions(limit=None) == single.subscriptions(limit=None)
    assert bulk.match({"a": 1, "b": 0}) == single.match({"a": 1, "b": 0}) != []


@pytest.mark.parametrize(("kind", "method"), [(Matcher, "add_many"), (MemoryClient, "subscribe_many")])
def test_a_line_or_row_that_cannot_be_read_is_skipped(kind, method):
    target, errors = kind(), []
    given = ['{"id": "cut", ', {"id": 7, "filter": "a = 1", "scope": ""}, '{"id": "whole", "filter": "a = 1"}']
    given += ['{"filter": "a = 1"}', {"id": None, "filter": "a = 1"}, {"id": "long", "filter": "a in (1", None: ["2)"]}]
    getattr(target, method)(given, on_error=lambda id_, error: errors.append((id_, error.code)))
    assert [one.id for one in target.subscriptions()] == ["whole"]
    without_id = [("", "subscription.type")] * 2
    assert errors == [
        ("", "subscription.json"),
        ("7", "filter.empty"),
        *without_id,
        ("long", "subscription.unknown_member"),
    ]


def test_the_handler_can_use_the_matcher_and_cancel_the_call():
    matcher = Matcher()
    matcher.add("kept", "a = 1")

    def cancel(id_, error):
        assert matcher.get(id_).filter == "a = 1"
        raise error

    with pytest.raises(ValidationError, match=r"subscription 'kept'.*the previous version still matches"):
        matcher.add_many({"new": "a = 2", "kept": "a ="}, on_error=cancel)
    assert len(matcher) == 1
