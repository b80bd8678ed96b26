"""Presents subscriptions of a tail as a segment without an index, for the code that reads stored fields.

Alert policies need that, and so do the warnings about the columns of a table.
"""

from collections.abc import Iterable, Sequence

from tocsin.index.contract.engine import Engine, SegmentMatcher
from tocsin.index.events.event_block import EventBlock
from tocsin.index.primitives.columns.byte_rows import ByteRows
from tocsin.index.primitives.jit.annotations import UInt32s
from tocsin.index.search.direct import DirectMatcher, ScoredRows
from tocsin.index.search.reader import LiveSegment
from tocsin.index.search.searcher import Searcher
from tocsin.index.segments.deletions import NO_DELETIONS
from tocsin.index.segments.manifest import SegmentEntry
from tocsin.index.segments.segment import Segment
from tocsin.index.segments.stored_subscriptions import StoredSubscriptions
from tocsin.index.updates.tail import costs
from tocsin.index.updates.tail.log import Entry, TailVersion
from tocsin.schemas.records import Subscription


def direct_segment(engine: Engine, subscriptions: Iterable[Subscription]) -> LiveSegment:
    """Return a segment that needs no kernel. Either all of its subscriptions have policies or none."""
    rows = StoredSubscriptions.for_build(subscriptions)
    return _without_index(engine, rows, DirectMatcher(rows.decoded or ()))


def scanned_segment(engine: Engine, version: TailVersion, entries: Iterable[Entry]) -> LiveSegment:
    """Return a segment of some subscriptions of a version. Either all of them have policies or none."""
    entries = sorted(entries, key=lambda entry: entry.subscription.id)
    subscriptions = [entry.subscription for entry in entries]
    rows = StoredSubscriptions.with_bodies(subscriptions, ByteRows.of([entry.body for entry in entries]))
    version.log.charge(len(entries) * costs.SECONDS_PER_ROW)
    return _without_index(engine, rows, _ScannedMatcher(entries, version))


class _ScannedMatcher(DirectMatcher):
    """Evaluates only the candidates, and may raise `costs.TooCostly`. A block must have the version's projection."""

    def __init__(self, entries: Sequence[Entry], version: TailVersion) -> None:
        super().__init__([entry.subscription for entry in entries])
        self._version = version
        self._ordinals = {entry.subscription.id: ordinal for ordinal, entry in enumerate(entries)}
        self._end_costs = [entry.end_cost for entry in entries if entry.end_cost is not None]

    def _score(self, block: EventBlock, _dead: UInt32s | None) -> ScoredRows:
        """The segment is replaced when one of its subscriptions changes, so it has no deletions."""
        if self._end_costs:
            self._charge_ends(block)
        with Searcher.acquire() as searcher:
            searcher.load(block, None)
            candidates = self._version.scanner.scan(searcher, self._version.changes)
        for row, matches in self._version.log.decide(candidates, block.events, lambda one: one.id in self._ordinals):
            yield row, [(self._ordinals[subscription.id], points) for subscription, points in matches]

    def _charge_ends(self, block: EventBlock) -> None:
        """The filters that end runs are not scanned. The oracle is about to evaluate each of them for every event."""
        log = self._version.log
        log.expect(block.size * sum(cost.per_event for cost in self._end_costs))
        sizes = map(costs.EventSize.of, block.events)
        log.expect(seconds := sum(cost.seconds(size) for size in sizes for cost in self._end_costs))
        log.charge(seconds)


def _without_index(engine: Engine, rows: StoredSubscriptions, matcher: SegmentMatcher) -> LiveSegment:
    segment = Segment.without_index(engine, rows)
    return LiveSegment(SegmentEntry(segment.info), segment, matcher, NO_DELETIONS)
