"""An argument of the wrong type raises a TypeError that names it."""

import numpy as np
import pytest

from tocsin import Limits, Matcher

EVENT = {"x": 1}


@pytest.fixture
def matcher():
    matcher = Matcher()
    matcher.add_many({"a": "x = 1", "b": "x > 0"})
    return matcher


@pytest.mark.parametrize(
    ("method", "given", "name", "value"),
    [
        ("match", [EVENT], "top", "10"),
        ("match", [EVENT], "top", 1.0),
        ("match_many", [[EVENT]], "top", "10"),
        ("match_many", [], "events", None),
        ("match_many", [[b"not an event"]], "on_error", "skip"),
        ("add_many", [{}], "on_error", "skip"),
        ("notify", [[EVENT]], "top", "10"),
        ("notify", [[EVENT]], "times", 5),
        ("explain", ["a", EVENT], "top", "10"),
        ("firing", [], "labels", "team"),
        ("subscriptions", [], "after", 7),
        ("subscriptions", [], "limit", "10"),
        ("subscriptions", [], "labels", "team"),
    ],
)
def test_a_method_names_its_argument(matcher, method, given, name, value):
    with pytest.raises(TypeError, match=f"^{name} must be .*, not {type(value).__name__}$"):
        getattr(matcher, method)(*given, **{name: value})


@pytest.mark.parametrize(
    ("name", "arguments"),
    [
        ("engine", {"engine": ["block"]}),
        ("alert_memory_bytes", {"alert_memory_bytes": 1e9}),
        ("limits", {"limits": {"depth": 10}}),
        ("limits.depth", {"limits": Limits(depth="10")}),
    ],
)
def test_the_constructor_names_its_argument(name, arguments):
    with pytest.raises(TypeError, match=f"^{name} must be"):
        Matcher(**arguments)


def test_an_integer_of_numpy_is_an_integer(matcher):
    assert len(matcher.match(EVENT, top=np.int64(1))) == len(matcher.subscriptions(limit=np.int32(1))) == 1
