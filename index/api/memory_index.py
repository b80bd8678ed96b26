"""An index held in memory: immutable segments, plus a buffer of pending changes (the tail)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

import numpy as np

from tocsin.index.columns.byte_rows import ByteRows
from tocsin.index.contract.engine import Engine, SelectiveEngine
from tocsin.index.indexing import merge_policy
from tocsin.index.indexing.compaction import stats_of
from tocsin.index.indexing.merge_policy import MERGED_LIMIT
from tocsin.index.jit.compilation import await_kernels, poll_kernels
from tocsin.index.search.deferred import DeferredMatcher
from tocsin.index.search.reader import LiveSegment, Snapshot
from tocsin.index.segments.deletions import NO_DELETIONS, union_ordinals
from tocsin.index.segments.manifest import SegmentEntry
from tocsin.index.segments.segment import Segment, split_by_policy
from tocsin.schemas.records import Subscription


class MemoryIndex:
    """A mutable index with the job's segments and merge policy. It is not thread-safe.

    Changes collect in the tail. The next `snapshot` turns them into one new segment and deleted ordinals of older
    segments, as a micro-batch of the job does, and then runs the merges that are due.
    """

    def __init__(self, engine: Engine, snapshot: Snapshot | None = None) -> None:
        self.engine = engine
        self._selective = engine if isinstance(engine, SelectiveEngine) else None  # once: protocol checks are slow
        self._snapshot = snapshot or Snapshot(0, (), {})
        self._tail: dict[str, Subscription | None] = {}  # None is a tombstone
        self._has_kernels, self._is_deferred = False, True

    def poll_kernels(self) -> bool:
        """Return whether `snapshot` can do without waiting for the compiler. Only `snapshot` calls any kernel."""
        if not self._has_kernels and poll_kernels(self.engine.name):
            self._has_kernels = True
        return self._has_kernels

    @property
    def is_outdated(self) -> bool:
        """Whether a segment splits words by earlier rules than the oracle does."""
        return any(live.segment.info.outdated for live in self._snapshot.segments)

    def count(self) -> int:
        """Return the number of subscriptions, without applying the tail."""
        changes = ((new is not None) - (self._snapshot.get(id_) is not None) for id_, new in self._tail.items())
        return self._snapshot.stats.subscriptions + sum(changes)

    def subscriptions(self) -> dict[str, Subscription]:
        """Return all subscriptions by id, without applying the tail."""
        found: dict[str, Subscription | None] = {}
        for live in self._snapshot.segments:
            deleted = set(live.dead.tolist())
            found |= {s.id: s for ordinal, s in enumerate(live.segment.rows.subscriptions()) if ordinal not in deleted}
        return {id_: subscription for id_, subscription in (found | self._tail).items() if subscription is not None}

    def check(self, subscription: Subscription) -> None:
        """Raise `tocsin.schemas.errors.ValidationError` if the engine cannot express a subscription."""
        if self._selective is not None:
            self._selective.check(subscription)

    def put(self, subscriptions: Iterable[Subscription]) -> None:
        """Add or replace subscriptions that the engine can express."""
        self.poll_kernels()  # start compiling before the first event arrives
        self._tail.update({subscription.id: subscription for subscription in subscriptions})

    def remove(self, id_: str) -> bool:
        """Remove a subscription and return whether it existed."""
        if self.get(id_) is None:
            return False
        self._tail[id_] = None
        return True

    def get(self, id_: str) -> Subscription | None:
        """Return the subscription with this id, or None."""
        return self._tail[id_] if id_ in self._tail else self._snapshot.get(id_)

    def snapshot(self) -> Snapshot:
        """Apply the tail and return the current segments. If this is interrupted, the index is unchanged."""
        if self._is_deferred:
            await_kernels(self.engine.name)
            old = self._snapshot
            if any(isinstance(live.matcher, DeferredMatcher) for live in old.segments):
                self._snapshot = Snapshot(old.version, list(map(_open, old.segments)), old.absorbed, old.shards)
            self._is_deferred = False
        if self._tail:
            changed = ByteRows.of([id_.encode() for id_ in self._tail])
            added = [subscription for subscription in self._tail.values() if subscription is not None]
            segments = [*(_delete(live, changed) for live in self._snapshot.segments), *self._build(added)]
            self._snapshot = Snapshot(self._snapshot.version + 1, self._merge(segments), {})
            self._tail = {}
        return self._snapshot

    def _build(self, subscriptions: list[Subscription]) -> Iterator[LiveSegment]:
        for group in split_by_policy(subscriptions):
            for start in range(0, len(group), MERGED_LIMIT):
                segment = Segment.build(self.engine, group[start : start + MERGED_LIMIT])
                yield LiveSegment(SegmentEntry(segment.info), segment, self.engine.open(segment.parts), NO_DELETIONS)

    def _merge(self, segments: list[LiveSegment]) -> list[LiveSegment]:
        """Run merges until the policy asks for no more."""
        by_name = {live.segment.info.name: live for live in segments}
        while plans := merge_policy.plan([replace(s, shard=0) for s in stats_of(s.entry for s in by_name.values())]):
            for plan in plans:
                kept = [s for name in plan.inputs for s in live_subscriptions(by_name.pop(name))]
                by_name |= {live.segment.info.name: live for live in self._build(kept)}
        return list(by_name.values())


def live_subscriptions(live: LiveSegment) -> list[Subscription]:
    """Return the subscriptions of a segment that are not deleted."""
    ordinals = np.delete(np.arange(live.entry.segment.count), live.dead)
    return live.segment.rows.take(ordinals).subscriptions() if len(ordinals) else []


def _open(live: LiveSegment) -> LiveSegment:
    return replace(live, matcher=live.matcher.opened) if isinstance(live.matcher, DeferredMatcher) else live


def _delete(live: LiveSegment, ids: ByteRows) -> LiveSegment:
    """Return the segment with those of the ids that it contains marked as deleted."""
    ordinals = live.segment.rows.ids.find(ids)
    deleted = union_ordinals(live.dead, ordinals[ordinals >= 0])
    if deleted is live.dead:
        return live
    return replace(live, entry=SegmentEntry(live.entry.segment, None, len(deleted)), dead=deleted)
