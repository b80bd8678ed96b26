"""The alert state stays within its limit, evicts fairly, and depends only on its input."""

import random
from unittest.mock import patch

import numpy as np
import pytest

from tests.support.alert_workload import MINUTE, random_policy
from tocsin.index.alerts import matching
from tocsin.index.alerts.keys import BlockKeys
from tocsin.index.alerts.messages import AlertEvent, Definition, MatchGroup
from tocsin.index.alerts.state import AlertState
from tocsin.index.api.memory_index import MemoryIndex
from tocsin.index.contract.engine import TooManyMatches
from tocsin.index.engines import engine_named
from tocsin.index.events.event_block import EventBlock
from tocsin.schemas.alerts import encode_policy, parse_policy
from tocsin.schemas.expression import And
from tocsin.schemas.records import Event, Subscription
from tocsin.stream.counts.store import AlertCount


def state_of(policies, limit=10**9):
    state = AlertState(limit)
    state.update([Definition(id_, encode_policy(parse_policy(policy))) for id_, policy in policies.items()])
    return state


def statistics(state, id_):
    subscriptions, rows = state.all_statistics()
    return AlertCount(id_.decode(), *rows[subscriptions.index(state.get(id_))].tolist())


def event(key, ids, minute=0, values=b""):
    key = b'{"k":["%b"]}' % str(key).encode()
    groups = [MatchGroup(key, ids, [0] * len(ids), values)]
    return AlertEvent(minute * MINUTE, minute * MINUTE, groups, [key], ("t", 0, minute, None))


def test_unbounded_keys_evict_only_the_oldest_of_their_own_subscription():
    state = state_of({b"flood": {"cooldown": "forever"}, b"modest": {"cooldown": "forever"}}, limit=128_000)
    state.process([event(key, [b"modest"]) for key in range(100)])
    for start in range(0, 20_000, 500):
        state.process([event("hot", [b"flood"]), *(event(key, [b"flood"]) for key in range(start, start + 500))])
        assert state.size <= 128_000 + 128
    flood = statistics(state, b"flood")
    assert (flood.keys + flood.evicted, flood.suppressed, state.evicted) == (20_001, 39, flood.evicted)
    assert statistics(state, b"modest") == AlertCount("modest", 100, 100, 0, 0)
    assert not state.process([*(event(key, [b"modest"]) for key in range(100)), event(19_999, [b"flood"])])
    assert state.process([event(0, [b"flood"])])


def test_nothing_is_evicted_below_the_limit():
    state = state_of({b"s": {"cooldown": "forever"}}, limit=128_000)
    state.process([event(key, [b"s"]) for key in range(1_000)])
    list(state.advance(1_000 * MINUTE))
    assert (state.keys, state.evicted) == (1_000, 0)


def test_an_interrupted_call_leaves_no_alerts_for_the_next():
    state = state_of({b"s": {"cooldown": "forever"}})
    state.process([event("first", [b"s"]), event("second", [b"s"])])
    with patch.object(state, "_take_output", side_effect=KeyboardInterrupt), pytest.raises(KeyboardInterrupt):
        state.process([event(key, [b"s"]) for key in range(50)])
    assert [alert.key for alert in state.process([event("next", [b"s"])])] == [b'{"k":["next"]}']


def test_long_keys_and_windows_count_towards_the_limit():
    policies = {b"long": {"silence": "1m"}, b"wide": {"count": 1000, "within": "1d", "distinct": "v"}}
    state = state_of(policies | {b"modest": {"cooldown": "1d"}}, limit=300_000)
    state.process([event(key, [b"modest"]) for key in range(500)])
    for key in range(30):
        state.process([event(f"{key}" * 200_000, [b"long"]), event(key, [b"wide"], 0, np.arange(999).tobytes())])
    assert state.size < 300_000 + 40_000
    assert statistics(state, b"modest").evicted == 0
    assert len(state.process([event(29, [b"wide"], 0, np.arange(998, 1000).tobytes())])) == 1


def test_one_event_or_one_deadline_can_give_any_number_of_alerts():
    runs = {b"r%d" % n: {"per": ["k"], "on_change": True, "resolved": True} for n in range(10_000)}
    silences = {b"s%d" % n: {"silence": "1m"} for n in range(10_000)}
    state = state_of(runs | silences)
    assert len(state.process([event("hot", [*runs, *silences])])) == 10_000
    assert [alert.subscription.id for alert in state.process([event("hot", [b"r7"])])] == sorted(runs.keys() - {b"r7"})
    assert state.next_deadline == MINUTE
    assert sorted(a.subscription.id for alerts in state.advance(MINUTE) for a in alerts) == sorted(silences)
    assert state.next_deadline is None


def test_removed_subscriptions_and_expired_keys_free_their_memory():
    state = state_of({})
    for generation in range(10):
        ids = [b"%d-%d" % (generation, n) for n in range(600)]
        state.update([Definition(id_, b'{"cooldown":"1m"}') for id_ in ids], list(state.ids()))
        assert len(state.process([event("a", ids)])) == 600
    assert len(state.all_statistics()[0]) <= 2_400
    list(state.advance(61 * MINUTE))
    assert (state.size, statistics(state, ids[0]).keys) == (0, 0)


@pytest.mark.parametrize("seed", range(3))
def test_neither_batching_nor_a_snapshot_changes_the_alerts_or_evictions(seed):
    rng = random.Random(seed)
    policies = {b"%d" % n: random_policy(rng) for n in range(30)}
    whole, pieces = state_of(policies, 40_000), state_of(policies, 40_000)
    for minute in range(0, 400, 10):
        events = [
            event(rng.randrange(60), rng.sample(sorted(policies), 5), minute + n // 10, rng.randbytes(8))
            for n in range(100)
        ]
        wanted = whole.process(events) + [alert for alerts in whole.advance(minute * MINUTE) for alert in alerts]
        found = [alert for start in range(0, 100, 7) for alert in pieces.process(events[start : start + 7])]
        pieces = AlertState.from_arrays({name: array.tobytes() for name, array in pieces.to_arrays().items()})
        found += [alert for alerts in pieces.advance(minute * MINUTE) for alert in alerts]
        assert [alert[1:] for alert in found] == [alert[1:] for alert in wanted]
    assert whole.evicted > 1_000
    assert np.array_equal(whole.all_statistics()[1], pieces.all_statistics()[1])


def test_keys_are_equal_exactly_if_their_sets_of_values_are():
    nan, inf = float("nan"), float("inf")
    equal = [[(1,), (1.0,)], [("1",)], [(True,)], [(0,), (-0.0,)], [("a", 2), (2.0, "a")], [()], [(nan,), (-nan,)]]
    equal += [[(inf,)], [(-inf,)], [('a","b',)], [("a", "b")]]
    keys = BlockKeys(EventBlock.from_events([Event({"k": v} if v else {}) for values in equal for v in values]))
    found = iter(keys.key(("k",), row) for row in range(sum(map(len, equal))))
    classes = [{next(found) for _ in values} for values in equal]
    assert [len(texts) for texts in classes] == [1] * len(equal) == [1] * len(set().union(*classes))


@pytest.mark.parametrize(("most", "key_bytes"), [(5, 10**6), (100, 20)])
def test_observed_keys_count_as_matches_in_a_block(most, key_bytes, monkeypatch):
    monkeypatch.setattr(matching, "MAX_KEY_BYTES", key_bytes)
    index = MemoryIndex(engine_named("block"))
    index.put(Subscription(k, And(()), not_after=0, alert=parse_policy({"per": [k], "on_change": True})) for k in "abc")
    events = [Event(dict.fromkeys("abc", (1,)), time=1)] * 2
    with pytest.raises(TooManyMatches):
        matching.match_policies(index.snapshot(), EventBlock.from_events(events), most)
    assert len(matching.match_policies(index.snapshot(), EventBlock.from_events(events[:1]), 1)[0].observed) == 3
