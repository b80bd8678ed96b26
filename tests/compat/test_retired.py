"""Retired names give the results of the releases that used them."""

import pickle

import numpy as np
import pytest

from tocsin.index.api.memory_index import MemoryIndex, live_subscriptions
from tocsin.index.columns.byte_rows import ByteRows
from tocsin.index.engines.registry import engine_named
from tocsin.index.events.observed.histogram import Histogram
from tocsin.index.events.observed.selectivity import AttributeSelectivity
from tocsin.index.events.observed.statistics import AttributeStatistics
from tocsin.index.logic import normal_form
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.schemas.expression import In
from tocsin.stream.commands.support import open_index
from tocsin.stream.config.settings import load_settings
from tocsin.stream.counts.tally import MatchTally
from tocsin.stream.workers import matcher
from tocsin.stream.workers.decoding import Decoding
from tocsin.stream.workers.spool import SpoolPlan


def test_an_event_is_parsed_and_encoded():
    text = '{"a":\n 1}'
    event = open_index.parse_event(text, load_settings(None, [], {}), "2026-01-01T00:00:00Z")
    assert (event.attributes, event.time) == ({"a": (1,)}, 1_767_225_600_000_000)
    task = matcher.MatchTask("index", 1, "events", Decoding(), 0, "match", True, SpoolPlan("index", 1))
    reference, body = matcher.event_parts(task, (b"k", text.encode(), 0, 5, 1000), event)
    assert (
        bytes(reference) == b'{"topic":"events","partition":0,"offset":5,"key":"k","time":"1970-01-01T00:00:01.000Z"}'
    )
    assert bytes(body) == b'{"a":1}'


def test_a_class_is_unpickled_from_its_old_module():
    keys = pickle.loads(b"ctocsin.index.logic.normal_form\nLeafKeys\n.")()
    one, true, again = (keys.of(In("a", (value,))) for value in (1, True, 1))
    assert one == again != true


def test_a_module_has_only_its_own_retired_names():
    with pytest.raises(AttributeError, match="normal_form' has no attribute 'parse_event'"):
        _ = normal_form.parse_event


def test_the_live_subscriptions_of_a_segment_leave_out_the_deleted():
    subscriptions = [decode_subscription(f"s{n}", b'{"filter": "a = %d"}' % n) for n in range(10)]
    index = MemoryIndex(engine_named("block"))
    index.put(subscriptions)
    index.snapshot()
    index.remove("s0")
    [segment] = index.snapshot().segments
    assert len(segment.dead) == 1
    assert sorted(live_subscriptions(segment), key=lambda one: one.id) == subscriptions[1:]


def test_a_tally_adds_an_encoded_one():
    first, second = MatchTally(), MatchTally()
    first.add(ByteRows.of([b"a"]), np.array([3]))
    second.add_encoded(first.take_encoded(), 7)
    ids, matches, millis = second.take()
    assert (ids.to_list(), matches.tolist(), millis.tolist()) == ([b"a"], [3], [7])


def test_the_selectivity_of_a_single_range_is_estimated():
    numbers = Histogram.of(np.array([1.0, 2.0, 2.0, 3.0]), np.ones(4))
    counted = AttributeStatistics(8, 8, 8, texts=4, values={b"sa": 1, b"sb": 3}, numbers=numbers)
    estimates = AttributeSelectivity(counted, asked=8, dropped=0)
    assert [estimates.between_numbers(2, included, None, False) for included in (True, False)] == [3 / 8, 1 / 8]
    assert [estimates.between_texts(None, False, "b", included, 0.5) for included in (True, False)] == [4 / 8, 1 / 8]
