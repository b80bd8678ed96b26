"""A subscription that the engine fails to build never blocks the others in a `Matcher`."""

import pickle
import warnings
from datetime import UTC, datetime

import pytest

from tests.support.failing_builds import fail_builds
from tests.support.index.without_kernels import withhold_kernels
from tocsin import Matcher, TocsinError
from tocsin.index.updates.memory import tail_changes
from tocsin.index.updates.rebuilds.merge_policy import FACTOR
from tocsin.index.updates.tail import costs

BAD = {"bad": ""}


def ids(matcher, event, **options):
    return [match.id for match in matcher.match(event, **options)]


@pytest.fixture(autouse=True)
def every_change_is_built(monkeypatch):
    monkeypatch.setattr(costs, "MAX_CHANGES", 0)


@pytest.fixture
def warned():
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        yield lambda: [str(caught.pop(0).message) for _ in range(len(caught))]


def test_each_culprit_is_rejected_with_one_warning_and_keeps_its_previous_version(monkeypatch, warned):
    fail_builds(monkeypatch)
    matcher = Matcher()
    matcher.add_many({"built": "a = 1", "removed": "a = 1"})
    assert ids(matcher, {"a": 1}) == ["built", "removed"]
    matcher.remove("removed")
    matcher.add("pending", "a = 1")
    culprits = ["built", "new", "pending", "removed"]
    for _ in range(2):
        matcher.add_many({id_: {"filter": "a = 2", "labels": BAD} for id_ in culprits} | {"good": "a = 2"})
    assert ids(matcher, {"a": 2}) == ["good"]
    messages = sorted(warned())
    assert [message.split("'")[1] for message in messages] == culprits
    assert all("rejected" in message and "ZeroDivisionError: injected" in message for message in messages)
    assert ids(matcher, {"a": 1}) == ["built", "pending"]
    assert (len(matcher), "new" in matcher, warned()) == (3, False, [])


def test_a_warning_that_is_raised_leaves_the_matcher_usable(monkeypatch):
    fail_builds(monkeypatch)
    matcher = Matcher()
    matcher.add_many({"bad": {"filter": "a = 1", "labels": BAD}, "good": "a = 1"})
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        with pytest.raises(RuntimeWarning, match="'bad'"):
            matcher.match({"a": 1})
        assert ids(matcher, {"a": 1}) == ["good"]


def test_a_subscription_in_effect_survives_merges_saves_and_updates(monkeypatch, warned, tmp_path):
    matcher = Matcher()
    matcher.add("old", "a = 1 and only_here > 1", labels=BAD)
    event = {"a": 1, "only_here": 2}
    expected = matcher.match(event)
    fail_builds(monkeypatch)
    for number in range(2 * FACTOR):
        matcher.add(f"s{number}", "a = 2")
        assert matcher.match(event) == expected
    [message] = warned()
    assert "'old'" in message
    assert "evaluated directly" in message
    matcher.save(tmp_path)
    for copy in (Matcher.open(tmp_path), Matcher.load(tmp_path), pickle.loads(pickle.dumps(matcher))):
        assert copy.match_many([event, {"a": 3}]) == [expected, []]
        assert len(copy.match({"a": 2})) == 2 * FACTOR
    copy.add("old", "a = 3")
    matcher.remove("old")
    assert (ids(copy, event), ids(copy, {"a": 3}), ids(matcher, event)) == ([], ["old"], [])


def test_a_subscription_that_the_oracle_has_matched_while_compiling_is_in_effect(monkeypatch, warned):
    fail_builds(monkeypatch)
    matcher = Matcher()
    with monkeypatch.context() as patch:
        withhold_kernels(patch)
        matcher.add("early", "a = 1", labels=BAD)
        assert ids(matcher, {"a": 1}) == ["early"]
        matcher.add("early", "a = 2", labels=BAD)
    assert ids(matcher, {"a": 1}) == ["early"]
    assert ["rejected" in message for message in warned()] == [True, False]


def test_a_directly_evaluated_version_is_in_effect_and_returns_after_a_rejection(monkeypatch, warned):
    fail_builds(monkeypatch)
    matcher = Matcher()
    matcher.add_many({"kept": "a = 0", "s": "a = 0"})
    assert len(matcher) == 2
    with monkeypatch.context() as patch:
        patch.setattr(costs, "MAX_CHANGES", 2)
        patch.setattr(costs, "BUILD_SECONDS", 60)
        matcher.add_many({"s": "a = 1", "unbuildable": {"filter": "a = 1", "labels": BAD}})
        assert (ids(matcher, {"a": 1}), warned()) == (["s", "unbuildable"], [])
    matcher.add_many({id_: {"filter": "a = 2", "labels": BAD} for id_ in ("s", "kept")})
    assert [ids(matcher, {"a": a}) for a in range(3)] == [["kept"], ["s", "unbuildable"], []]
    assert ["rejected" in message for message in warned()] == [True, True, False]


def test_a_rejected_change_of_policy_keeps_the_alert_state(monkeypatch, warned):
    fail_builds(monkeypatch)
    matcher, times = Matcher(), [datetime(2026, 1, 1, tzinfo=UTC)]
    matcher.add("s", "a = 1", alert={"cooldown": "1h"})
    assert len(matcher.notify([{"a": 1}], times)[0]) == 1
    matcher.add("s", "a = 1", labels=BAD)
    assert matcher.notify([{"a": 1}], times) == [[]]
    assert len(warned()) == 1


@pytest.mark.parametrize(
    ("error", "raised"), [(OSError, OSError), (MemoryError, MemoryError), (ZeroDivisionError, TocsinError)]
)
def test_a_failure_of_the_host_or_of_the_whole_engine_rejects_nothing(monkeypatch, warned, error, raised):
    matcher = Matcher()
    matcher.add_many({"x": "a = 1", "y": "a = 1"})
    with monkeypatch.context() as patch:
        fail_builds(patch, lambda subscriptions: True, error)
        with pytest.raises(raised, match="injected"):
            matcher.match({"a": 1})
    assert (ids(matcher, {"a": 1}), warned()) == (["x", "y"], [])


def test_replaced_versions_do_not_pile_up_without_matches(monkeypatch):
    monkeypatch.setattr(tail_changes, "REPLACED_LIMIT", 10)
    matcher = Matcher()
    for number in range(50):
        matcher.add("s", f"a = {number}")
        assert len(matcher._index.tail.replaced.get("s", ())) <= 11
    assert ids(matcher, {"a": 49}) == ["s"]
