"""Matching after a merge with event statistics. Only a job collects them, so this scenario uses internal modules."""

import tempfile
from collections.abc import Iterator
from functools import partial
from itertools import batched

import numpy as np

from benchmarks.regressions.scenarios import Step, Workload, answer_events, match_some
from benchmarks.support.processes import cpu_seconds
from tocsin import Limits, Matcher
from tocsin.index.api import projection
from tocsin.index.api.event_decoder import EventDecoder
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.events.observed.collector import BLOCK_STEP, EVENTS_PER_BLOCK, StatisticsCollector
from tocsin.index.search.reader import IndexReader
from tocsin.index.segments import statistics_store
from tocsin.index.segments.manifest import latest
from tocsin.index.updates.rebuilds.merge import merge
from tocsin.index.updates.rebuilds.merge_policy import MergePlan

HAS_READING = hasattr(projection, "reading_of")
"""Up to release 0.10.0, the collector was not told what the subscriptions read."""


def match_after_merge(workload: Workload) -> Iterator[Step]:
    """Sample the events as a worker does, merge the index, and match them with the result."""
    with tempfile.TemporaryDirectory() as index:
        matcher = Matcher()
        matcher.add_many(workload.subscriptions)
        matcher.save(index)
        yield _sample(index, workload)
        started = cpu_seconds()
        merge(index, MergePlan(tuple(entry.segment.name for entry in latest(index).segments)), BlockEngine())
        yield Step("merge", cpu_seconds() - started, len(workload.subscriptions))
        yield from answer_events(workload, partial(match_some, Matcher.load(index), workload))


def _sample(index: str, workload: Workload) -> Step:
    snapshot = IndexReader(index, [BlockEngine()]).at(latest(index).version)
    decoder = EventDecoder(projection.projection_of(snapshot), Limits())
    reading = [projection.reading_of(snapshot)] if HAS_READING else []
    texts = (event for event in workload.events if isinstance(event, bytes))
    collector, seconds = StatisticsCollector(), 0.0
    for events in batched(texts, EVENTS_PER_BLOCK, strict=False):
        _, block, _ = decoder.decode_many(events, np.zeros(len(events), np.int64), 0)
        snapshot.match(block)
        started = cpu_seconds()
        for _ in range(BLOCK_STEP):  # the collector samples one of them
            collector.see(block, *reading)
        seconds += cpu_seconds() - started
    started = cpu_seconds()
    statistics_store.add(index, collector.take())
    return Step("sample", seconds + cpu_seconds() - started, len(workload.events))
