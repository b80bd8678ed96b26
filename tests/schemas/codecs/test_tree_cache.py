"""Trees share their validated leaves, with the results and the errors of the full validation."""

import json
from unittest.mock import Mock, patch

import pytest

from tocsin.schemas.codecs import tree_cache
from tocsin.schemas.codecs.json_codec import decode_subscription, encode_subscription
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.expression import In
from tocsin.schemas.functions.texts import set_analyser
from tocsin.schemas.limits import Limits


def listed(*values, **fields):
    return {"op": "in", "attribute": "a", "values": list(values), **fields}


def all_of(*args):
    return {"op": "and", "args": list(args)}


def negated(tree, times):
    for _ in range(times):
        tree = {"op": "not", "arg": tree}
    return tree


def pattern(number):
    return {"op": "matches", "attribute": "t", "pattern": f"x{number}.+y[0-9]"}


def outcome(tree, limits=Limits(), **fields):  # noqa: B008
    try:
        return encode_subscription(
            decode_subscription("s", json.dumps({"expression": tree, **fields}).encode(), limits)
        )
    except ValidationError as error:
        return error.code, error.message, error.path


def full_outcome(*given, **fields):
    with patch.object(tree_cache.TreeCache, "share", lambda _, tree: (tree, None)):
        return outcome(*given, **fields)


def test_equal_leaves_are_one_object():
    records = (json.dumps({"expression": all_of(listed(n), negated(listed("x"), n))}).encode() for n in (0, 1))
    first, second = (decode_subscription("s", record).expression for record in records)
    assert first.args[1] is second.args[1].arg


ELEMENT = {"op": "element", "attribute": "e", "where": negated(listed(1), 60)}


@pytest.mark.parametrize(
    ("tree", "limits"),
    [
        (all_of(listed(1), listed(True), listed(1.0), listed(0.0), listed(-0.0)), Limits()),
        (all_of(listed(1), listed()), Limits()),
        (all_of(listed(1), listed(2**64)), Limits()),
        (all_of(*[listed(1, weights=[1e6])] * 9000), Limits()),
        *((all_of(*[listed(1)] * count), Limits(leaves=3)) for count in (3, 4)),
        *((all_of(*map(pattern, range(count))), Limits(cost=5)) for count in (1, 3, 9)),
        *((negated(listed(1), times), Limits(depth=70)) for times in (3, 4, 70, 71)),
        *((negated(ELEMENT, times), Limits(depth=70)) for times in (3, 9, 10)),
        *((negated(listed(1), times), Limits(depth=2)) for times in (2, 3)),
    ],
)
def test_the_result_is_that_of_the_full_validation(tree, limits):
    assert outcome(tree, limits) == outcome(tree, limits) == full_outcome(tree, limits)


def test_a_leaf_is_valid_only_in_its_own_mode():
    tree = {"op": "exists", "attribute": "a", "weight": 2}
    assert isinstance(outcome(tree, mode="relaxed"), bytes)
    assert outcome(tree)[0] == "weights.position"


def test_a_leaf_is_valid_only_for_its_own_analyser():
    tree = {"op": "keywords", "attribute": "t", "all": ["+++"]}
    try:
        set_analyser("whole")
        assert isinstance(outcome(tree), bytes)
    finally:
        set_analyser("words")
    assert not isinstance(outcome(tree), bytes)


def test_no_leaf_is_validated_after_the_cost_is_exceeded(monkeypatch):
    monkeypatch.setattr(tree_cache, "validate_predicate", validate := Mock(wraps=tree_cache.validate_predicate))
    assert outcome(all_of(*map(pattern, range(100))), Limits(cost=4))[0] == "subscription.too_costly"
    assert validate.call_count <= 5


def test_the_cache_is_bounded_by_the_size_of_its_leaves(monkeypatch):
    monkeypatch.setattr(tree_cache, "CACHE_BYTES", 10_000)
    cache = tree_cache.TreeCache(Limits(), "all")
    for number in range(50):
        assert cache.share(leaf := In("a", (f"{number:01000}",))) == (leaf, 1.0)
        assert len(cache._known) < 10
