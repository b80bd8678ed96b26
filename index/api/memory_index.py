"""An index held in memory: immutable segments, plus a buffer of pending changes (the tail)."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from tocsin.index.columns.byte_rows import ByteRows
from tocsin.index.contract.engine import Engine, SelectiveEngine
from tocsin.index.indexing import merge_policy
from tocsin.index.indexing.compaction import stats_of
from tocsin.index.indexing.merge_policy import MERGED_LIMIT
from tocsin.index.jit.compilation import await_kernels, poll_kernels
from tocsin.index.search.deferred import DeferredMatcher
from tocsin.index.search.reader import LiveSegment, Snapshot
from tocsin.index.search.split import open_matcher
from tocsin.index.segments.building import IN_EFFECT, BuildOptions, BuildRejection, find_build_error
from tocsin.index.segments.deletions import NO_DELETIONS, union_ordinals
from tocsin.index.segments.manifest import SegmentEntry
from tocsin.index.segments.segment import Segment, split_by_policy
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.records import Subscription

REPLACED_LIMIT = 10_000
"""The tail is applied early if it holds more replaced versions than this, and than it has ids."""


class Rejection(NamedTuple):
    """The latest versions of an id, which the engine failed to build, and the error of the very latest."""

    versions: list[Subscription]
    error: ValidationError


class MemoryIndex:
    """A mutable index with the job's segments and merge policy. It is not thread-safe.

    Changes collect in the tail. The next `snapshot` turns them into one new segment and deleted ordinals of older
    segments, as a micro-batch of the job does, and then runs the merges that are due.

    Attributes
    ----------
    failures
        The rejections and the warnings of builds, for the caller to remove and report.
    """

    def __init__(self, engine: Engine, snapshot: Snapshot | None = None) -> None:
        self.engine = engine
        self._selective = engine if isinstance(engine, SelectiveEngine) else None  # once: protocol checks are slow
        self._snapshot = snapshot or Snapshot(0, (), {})
        self._tail: dict[str, Subscription | None] = {}  # None is a tombstone
        self._replaced: dict[str, list[Subscription | None]] = {}  # the tail's earlier versions, in case of a rejection
        self._replaced_count = 0
        self._matched: dict[int, Subscription] = {}  # by identity: the tail's versions that are in effect already
        self.failures = deque[Rejection | str]()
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
        """Return all subscriptions by id for matching. The tail is not applied, but can no longer be rejected."""
        self._matched |= {id(s): s for s in self._tail.values() if s is not None}
        found: dict[str, Subscription | None] = {}
        for live in self._snapshot.segments:
            deleted = set(live.dead.tolist())
            found |= {s.id: s for ordinal, s in enumerate(live.segment.rows.subscriptions()) if ordinal not in deleted}
        return {id_: subscription for id_, subscription in (found | self._tail).items() if subscription is not None}

    def check(self, subscription: Subscription) -> None:
        """Raise `tocsin.schemas.errors.ValidationError` if the engine cannot express a subscription."""
        if self._selective is not None:
            self._selective.check(subscription)

    def put(self, subscriptions: Sequence[Subscription]) -> None:
        """Add or replace subscriptions that the engine can express."""
        has_kernels = self.poll_kernels()  # starts compiling before the first event arrives
        if has_kernels and self._replaced_count > max(REPLACED_LIMIT, len(self._tail)):
            self.snapshot()
        latest = {subscription.id: subscription for subscription in subscriptions}
        for id_ in latest.keys() & self._tail.keys():
            self._replaced.setdefault(id_, []).append(self._tail[id_])
            self._replaced_count += 1
        self._tail.update(latest)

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
            failures: list[Rejection | str] = []
            tail, added = self._build_tail(failures)
            changed = ByteRows.of([id_.encode() for id_ in tail])
            segments = self._merge([*(_delete(live, changed) for live in self._snapshot.segments), *added], failures)
            self._snapshot = Snapshot(self._snapshot.version + 1, segments, {})
            self._tail, self._replaced, self._matched, self._replaced_count = {}, {}, {}, 0
            self.failures += failures
        return self._snapshot

    def _build_tail(self, failures: list[Rejection | str]) -> tuple[dict[str, Subscription | None], list[LiveSegment]]:
        """Return the tail without its rejected versions, and its segments."""
        tail, options = (
            dict(self._tail),
            BuildOptions(lambda subscription: id(subscription) in self._matched, warn=failures.append),
        )
        earlier: dict[str, list[Subscription | None]] = {}
        while True:  # each rejection removes a version
            try:
                return tail, list(self._build([s for s in tail.values() if s is not None], options))
            except BuildRejection as rejection:
                for id_, error in rejection.errors.items():
                    versions = earlier.setdefault(id_, list(self._replaced.get(id_, ())))
                    failures.append(Rejection(self._roll_back(tail, id_, versions), error))

    def _roll_back(
        self, tail: dict[str, Subscription | None], id_: str, earlier: list[Subscription | None]
    ) -> list[Subscription]:
        """Give an id the last acceptable one of its ``earlier`` versions, if any. Return the versions passed over."""
        rejected = [tail.pop(id_)]
        while earlier:
            version = earlier.pop()
            if version is None or id(version) in self._matched or find_build_error(self.engine, version) is None:
                tail[id_] = version
                break
            rejected.append(version)
        return [version for version in rejected if version is not None]

    def _build(self, subscriptions: list[Subscription], options: BuildOptions) -> Iterator[LiveSegment]:
        for group in split_by_policy(subscriptions):
            for start in range(0, len(group), MERGED_LIMIT):
                segment = Segment.build(self.engine, group[start : start + MERGED_LIMIT], options)
                yield LiveSegment(SegmentEntry(segment.info), segment, open_matcher(self.engine, segment), NO_DELETIONS)

    def _merge(self, segments: list[LiveSegment], failures: list[Rejection | str]) -> list[LiveSegment]:
        """Run merges until the policy asks for no more."""
        by_name = {live.segment.info.name: live for live in segments}
        while plans := merge_policy.plan([replace(s, shard=0) for s in stats_of(s.entry for s in by_name.values())]):
            for plan in plans:
                inputs = [by_name.pop(name) for name in plan.inputs]
                kept = [s for live in inputs for s in live_subscriptions(live)]
                suspects = {id_ for live in inputs for id_ in live.segment.direct(live.dead)}
                options = replace(IN_EFFECT, suspects=suspects, warn=failures.append)
                by_name |= {live.segment.info.name: live for live in self._build(kept, options)}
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
