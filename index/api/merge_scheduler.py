"""Runs the merges of an index in memory: small ones at once, and the others in child processes."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from tocsin.index.api.memory_segments import delete_ids, merge_segments, open_segments
from tocsin.index.api.merge_process import MergeProcess
from tocsin.index.columns.byte_rows import ByteRows
from tocsin.index.contract.engine import Engine
from tocsin.index.indexing import merge_policy
from tocsin.index.indexing.compaction import LARGE_MERGE, MERGES_AT_ONCE, stats_of
from tocsin.index.search.reader import LiveSegment
from tocsin.index.segments.building import Warn

SMALL_MERGE = 500
"""A merge of at most this many subscriptions runs in the calling thread. Starting a process would cost far more."""

LEVEL_ZERO = merge_policy.LEVEL_ZERO // merge_policy.FACTOR
"""One level more than in the job, so that merges of tails are small, and the others are worth a process."""

MAX_SEGMENTS = 200
"""With more segments, changes have outrun the merges, and the next change waits for one."""

Segments = dict[str, LiveSegment]


class MergeScheduler:
    """Applies the job's merge policy. It has no thread: its owner calls `advance`, and never from two threads at once.

    Attributes
    ----------
    running
        The merges in child processes, oldest first.
    """

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._can_spawn = True
        self.running: list[MergeProcess] = []

    def has_finished(self) -> bool:
        """Return whether `advance` has the result of a merge to apply. A forked copy forgets the running merges."""
        self.running = [merge for merge in self.running if not merge.is_inherited]
        return any(merge.is_done() for merge in self.running)

    def advance(self, segments: Sequence[LiveSegment], warn: Warn) -> list[LiveSegment]:
        """Return the segments after the finished merges and the small ones, and start the others that are due.

        The caller may discard the result, as after an interrupt. The merges are then planned again.
        """
        by_name = {live.segment.info.name: live for live in segments}
        if not self.has_finished() and self.running and len(by_name) > MAX_SEGMENTS:
            self.running[0].wait()
        for merge in [merge for merge in self.running if merge.is_done()]:
            self.running.remove(merge)
            if by_name.keys() >= merge.inputs.keys():
                self._apply(merge, by_name, warn)
        while self._run_due_merges(by_name, warn):
            pass
        return list(by_name.values())

    def _apply(self, merge: MergeProcess, segments: Segments, warn: Warn) -> None:
        """Replace the inputs of a finished merge with its result, and carry over the deletions since its start."""
        if (result := merge.result()) is None:
            self._stop_spawning("the merging process has failed")
            return
        merged, warnings = result
        deleted = ByteRows.concatenate([_deleted_since(old, segments.pop(name)) for name, old in merge.inputs.items()])
        segments |= {live.segment.info.name: delete_ids(live, deleted) for live in open_segments(self._engine, merged)}
        for warning in warnings:
            warn(warning)

    def _run_due_merges(self, segments: Segments, warn: Warn) -> bool:
        """Run or start the merges that are due. Return whether the segments have changed."""
        busy = {name for merge in self.running for name in merge.inputs}
        idle = stats_of(live.entry for name, live in segments.items() if name not in busy)
        has_changed = False
        for plan in merge_policy.plan([replace(stat, shard=0) if stat.shard else stat for stat in idle], LEVEL_ZERO):
            inputs = [segments[name] for name in plan.inputs]
            if _count_live(inputs) > SMALL_MERGE and self._defer(inputs):
                continue
            merged = merge_segments(self._engine, [(live.segment, live.dead) for live in inputs], warn)
            for name in plan.inputs:
                del segments[name]
            segments |= {live.segment.info.name: live for live in open_segments(self._engine, merged)}
            has_changed = True
        return has_changed

    def _defer(self, inputs: list[LiveSegment]) -> bool:
        """Start a merge in a child, or leave it until one has ended. Return False if there can be no child."""
        sizes = [_count_live(inputs), *(_count_live(list(merge.inputs.values())) for merge in self.running)]
        if self._can_spawn and len(sizes) <= MERGES_AT_ONCE and sum(size > LARGE_MERGE for size in sizes) <= 1:
            try:
                self.running.append(MergeProcess(self._engine, inputs))
            except OSError as error:
                self._stop_spawning(str(error))
        return self._can_spawn

    def _stop_spawning(self, cause: str) -> None:
        if self._can_spawn:
            logging.getLogger("tocsin").warning("tocsin: cannot merge in the background, so calls will wait: %s", cause)
        self._can_spawn = False


def _count_live(segments: Sequence[LiveSegment]) -> int:
    return sum(live.entry.alive for live in segments)


def _deleted_since(old: LiveSegment, new: LiveSegment) -> ByteRows:
    """Return the ids that were deleted between two versions of a segment."""
    return new.segment.rows.ids.take(np.setdiff1d(new.dead, old.dead, assume_unique=True).astype(np.int64))
