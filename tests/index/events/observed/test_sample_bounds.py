"""Sampling a block takes bounded work, whatever the events and the subscriptions are."""

import json
import tracemalloc

import numpy as np
import pytest

from tests.contract.support import numbered, opened
from tests.support.index.event_statistics import READING_ALL, digest
from tocsin.index.api.event_decoder import EventDecoder
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.events.observed import collector
from tocsin.index.events.observed.collector import BLOCK_STEP, StatisticsCollector
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.limits import DEFAULT_LIMITS


def matched_block(filters, events):
    matcher = opened(BlockEngine(), numbered(map(parse_filter, filters)))
    texts = [json.dumps(event).encode() for event in events]
    block = EventDecoder(matcher.projection, DEFAULT_LIMITS).decode_many(texts, np.zeros(len(texts), np.int64), 0)[1]
    matcher.match(block)
    return block


def sample(block, times=1):
    own = StatisticsCollector()
    for _ in range((times - 1) * BLOCK_STEP + 1):
        own.see(block, READING_ALL)
    return own.take()


def derived(statistics):
    plain = set(map(digest, ["device", "readings", *(f"f{n}" for n in range(20))]))
    return [counts for key, counts in statistics.attributes.items() if key not in plain]


@pytest.mark.parametrize(("device", "functions"), [(-1, 0), (1, 5)])
def test_a_function_is_not_sampled_if_its_guards_reject_the_block(device, functions):
    filters = [f"device = {n} and readings % {n + 2} = 1" for n in range(5)]
    assert len(derived(sample(matched_block(filters, [{"device": device, "readings": [1, 2]}] * 4)))) == functions


def test_one_event_that_passes_a_guard_does_not_cost_the_work_of_all():
    filters = [f"device = {n} and readings % {n + 1000} = 1" for n in range(120)]
    events = [{"device": -1, "readings": list(range(200 * n, 200 * n + 200))} for n in range(63)]
    block = matched_block(filters, [*events, {"device": 1, "readings": 1}])
    tracemalloc.start()
    try:
        found = sample(block)
        assert tracemalloc.get_traced_memory()[1] < 32 << 20
    finally:
        tracemalloc.stop()
    assert [0 < counts.asked < 64 for counts in derived(found)] == [True] * 120


def test_families_beyond_the_budget_take_turns(monkeypatch):
    monkeypatch.setattr(collector, "DERIVED_MEMORY", 4 << 20)
    block = matched_block([f"f{n} % 2 = 1" for n in range(20)], [{f"f{n}": n for n in range(20)}])
    assert 0 < len(derived(sample(block))) < 10
    assert len(derived(sample(block, 8))) == 20


def test_a_sample_has_fewer_large_events(monkeypatch):
    monkeypatch.setattr(collector, "VALUES_PER_BLOCK", 250)
    assert sample(matched_block(["a = 1"], [{"unread": list(range(100))}] * 10)).events == 3
    assert sample(matched_block(["* = 1"], [{"read": list(range(100))}] * 10)).events == 3


def test_frequent_attributes_survive_a_flood_of_rare_ones(monkeypatch):
    monkeypatch.setattr(collector, "MAX_BUFFERED_ATTRIBUTES", 10)
    found = sample(matched_block(["z = 1"], [{"z": 1, f"f{n}": 1} for n in range(20)]))
    assert len(found.attributes) <= 10
    assert found.attributes[digest("z")].events == 20
