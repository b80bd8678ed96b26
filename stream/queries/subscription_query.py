"""The subscription query: indexes each micro-batch, publishes a new index version, and commits its dead letters."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from functools import cached_property, partial
from time import perf_counter_ns
from typing import TYPE_CHECKING

import msgspec

from tocsin.index.indexing.writer import IndexWriter
from tocsin.stream.commit import failpoints
from tocsin.stream.commit.checkpoint import batch_end_offsets
from tocsin.stream.commit.output import CommitResult
from tocsin.stream.common.offsets import Offsets, covers
from tocsin.stream.queries.batches import QueryBatches
from tocsin.stream.queries.indexing_watch import IndexingWatch
from tocsin.stream.queries.worker_pass import map_partitions, pass_through_workers
from tocsin.stream.state.changelog import Changelog
from tocsin.stream.state.store import StateStore
from tocsin.stream.state.subscription_state import SubscriptionState
from tocsin.stream.workers import indexer, rows, spool

if TYPE_CHECKING:
    from pyspark.sql import DataFrame


@dataclass(frozen=True, eq=False)
class SubscriptionBatches(QueryBatches):
    """Handles the micro-batches of the subscriptions topic, in order.

    The state is written first, then the index, then the dead letters and offsets. A replay skips the steps that are
    complete. Without ``state``, the handler keeps a state of its own in memory.
    """

    task: indexer.IndexTask
    writer: IndexWriter
    state: SubscriptionState | None = None

    def __call__(self, frame: DataFrame, batch: int) -> None:
        """Index one micro-batch; safe to run again."""
        end = batch_end_offsets(self.checkpoint, batch, self.task.topic)
        watch = IndexingWatch(self.progress, self.task.spool.folder, end)
        with watch.running():
            self._index(frame, batch, end, watch)

    def _index(self, frame: DataFrame, batch: int, end: Offsets, watch: IndexingWatch) -> None:
        started = perf_counter_ns()
        # A stop can come before Spark records a finished micro-batch. Decoding it again would hold up the events.
        if self.progress.version and covers(self.progress.indexed, end) and self.output.covers(end):
            self._state.maintain(end, watch.advance)
            return
        task = msgspec.structs.replace(self.task, committed=self.output.committed)
        results = pass_through_workers(
            frame,
            lambda: self.reread.frame(frame.sparkSession, batch, end),
            lambda frame: _plan(frame, task, watch),
            self.progress,
            self.say,
        )
        workers_done = perf_counter_ns()
        version, letters = self._state.apply(task, results, end, watch.advance)
        failpoints.reach("subscriptions.published")
        self.progress.published(version, end)
        published = perf_counter_ns()
        committed = None if self.output.covers(end) else self.output.commit(results, end)
        if letters:
            committed = CommitResult(0.0, Counter()) if committed is None else committed
            committed.dead_letters.update(letters)
        self._state.maintain(end, watch.advance)
        self.metrics.indexed(
            rows.total_counts(results),
            committed,
            absorb_ns=workers_done - started,
            publish_ns=published - workers_done,
            commit_ns=perf_counter_ns() - published,
        )

    @cached_property
    def _state(self) -> SubscriptionState:
        return self.state or SubscriptionState(StateStore(None), Changelog(self.output, enabled=False), self.writer)


def _plan(frame: DataFrame, task: indexer.IndexTask, watch: IndexingWatch) -> DataFrame:
    """Build the plan for one pass, after deleting the previous pass's spool files."""
    spool.clear(task.spool.folder)
    watch.follow_tasks()
    return map_partitions(frame, partial(indexer.index_records, task))
