"""The event query: pins each micro-batch to an index version, matches it on the workers and commits the result."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import cached_property, partial
from time import perf_counter_ns
from typing import TYPE_CHECKING

import msgspec

from tocsin._compat.old_calls import keep_old_calls
from tocsin.stream.alerts.feed import AlertFeed
from tocsin.stream.base.common.offsets import Offsets, SourceTopics, distance, range_sizes
from tocsin.stream.base.config.job_log import log_step
from tocsin.stream.commit import failpoints
from tocsin.stream.commit.checkpoint import batch_end_offsets, batch_start_offsets
from tocsin.stream.commit.output import CommitResult
from tocsin.stream.commit.task_report import reports_of
from tocsin.stream.kafka.formats import rows, spool
from tocsin.stream.kafka.formats.rows import Kind
from tocsin.stream.monitoring.counts.recorder import MatchRecorder
from tocsin.stream.monitoring.ratification import FindingLog
from tocsin.stream.monitoring.retention import RetentionLog
from tocsin.stream.queries.batch_size import BatchSize
from tocsin.stream.queries.batches import QueryBatches
from tocsin.stream.queries.commit_advice import CommitAdvice
from tocsin.stream.queries.index_versions import IndexVersions
from tocsin.stream.queries.match_passes import MatchPasses
from tocsin.stream.queries.parallelism.idle_advice import IdleAdvice
from tocsin.stream.queries.parallelism.load import BatchLoad, estimate_shard_reports
from tocsin.stream.queries.parallelism.splitter import RangeSplitter
from tocsin.stream.queries.pass_planner import PassPlanner, count_tasks
from tocsin.stream.queries.slow_path_advice import SlowPathAdvice
from tocsin.stream.queries.task_commits import Rows, TaskCommits, writing_seconds
from tocsin.stream.spark.splitting import count_cores
from tocsin.stream.workers import matcher

if TYPE_CHECKING:
    from pyspark.sql import DataFrame


@keep_old_calls(may_end_before="tasks", retired={7: "subscriptions_end", 8: "causality_timeout", 12: "barrier"})
@dataclass(frozen=True, eq=False)
class EventBatches(QueryBatches):
    """The ``foreachBatch`` matcher: handles the micro-batches of the event topics, in order.

    Attributes
    ----------
    tasks
        None if ``job.commit`` lets the driver commit all output.
    versions
        Waits for the subscriptions before each micro-batch, and pins its index version.
    """

    task: matcher.MatchTask
    tasks: TaskCommits | None
    size: BatchSize
    counts: MatchRecorder
    versions: IndexVersions
    alerts: AlertFeed
    findings: FindingLog
    retention: RetentionLog
    cleaner: spool.Cleaner = field(default_factory=spool.Cleaner)
    planner: PassPlanner = field(default_factory=PassPlanner)
    splitter: RangeSplitter = field(default_factory=RangeSplitter)

    def __call__(self, frame: DataFrame, batch: int) -> None:
        """Match and commit one micro-batch; safe to run again. The numbers are the steps of ``docs/protocol.md``."""
        started = perf_counter_ns()
        # 1 and 2. Spark has fixed the end offsets. An earlier run may have committed them.
        start, end = dict(self.output.committed), batch_end_offsets(self.checkpoint, batch, self.task.topic)
        log_step("events: micro-batch %d ends at %s; %s is committed", batch, end, start)
        if self.output.covers(end):
            return
        events = distance(start, end)
        is_full = 2 * events >= self.size.limit  # Spark rounds each partition's share of the limit, hence the half
        pieces = self._count_pieces(frame, batch, end)

        self.alerts.await_stage()
        # 3. Wait for the index, pin its latest version, and write its changed policies to the alert log.
        with self.alerts.round(is_full), self.versions.for_batch(batch) as (version, manifest):
            failpoints.reach("events.pinned")
            log_step("events: micro-batch %d pinned index version %d", batch, version)
            self.alerts.record_changes(version)
            waited = perf_counter_ns()

            # 4 and 5. Match, and commit on the driver or in the tasks. A marker then ends the alert stage's round.
            time = self.alerts.time_batch(start, end)
            task = msgspec.structs.replace(
                self.task, version=version, committed=self.output.committed, manifest=manifest, time=time
            )
            passes = MatchPasses(
                self, frame, batch, end, task, self.cleaner, self.planner, self.splitter, pieces=pieces
            )
            results, committed = self._match_and_commit(passes)

        seconds, counts = (perf_counter_ns() - waited) / 1e9, rows.total_counts(results)
        matched = waited + round(1e9 * (seconds - committed.seconds))
        writing = {} if self.tasks is None else writing_seconds(results)
        tasks = pieces or count_tasks(start, end, task.shards)
        self.size.observe(events, seconds, tasks, is_shuffled=bool(pieces and writing))
        self.planner.observe(counts, start, end)
        sizes = range_sizes(start, end)
        load = BatchLoad(
            sizes=sizes,
            tasks=reports_of(results) if task.shards == 1 else estimate_shard_reports(counts, sizes, task.shards),
            writing=writing,
            seconds=seconds,
            cores=count_cores(frame.sparkSession),
            is_backlog=is_full and not self.output.budget.recent_cause,
        )
        self._adapt_to(load, committed)
        self._slow_path_advice.observe(load.is_backlog, counts)
        self.counts.record(rows.values_of(results, Kind.MATCH_COUNTS))
        self.findings.write(rows.all_findings(results))
        self.retention.write(committed.past_retention)
        self.metrics.matched(
            counts,
            end,
            rows.all_timestamp_counts(results),
            committed,
            wait_ns=waited - started,
            spark_ns=matched - waited,
            commit_ns=perf_counter_ns() - matched,
            busy_seconds=load.busy_seconds,
        )

    def end_idle_round(self) -> None:
        """Advance the alert clock between micro-batches if that is due. Like events, it waits for the subscriptions."""
        with self.alerts.idle() as is_due:
            if not is_due:
                return
            with self.versions.for_idle_round() as version:
                if version is not None:
                    self.alerts.record_changes(version)
                    self.alerts.end_round()

    def _count_pieces(self, frame: DataFrame, batch: int, end: Offsets) -> int:
        if self.splitter.piece_size is None:
            return 0
        start = batch_start_offsets(self.checkpoint, batch, self.task.topic)  # Spark also reads what is committed
        if pieces := self.splitter.count_pieces(frame, range_sizes(start, end)):
            log_step("events: micro-batch %d is split into %d pieces", batch, pieces)
        return pieces

    def _adapt_to(self, load: BatchLoad, committed: CommitResult) -> None:
        """Split the next micro-batch if that helps, and otherwise say what would."""
        self.splitter.observe(load, self.size.limit, 0 if self.tasks is None else self.tasks.event_bytes)
        self._idle_advice.observe(load, self.splitter.is_attached)
        if self.tasks is None:
            self._advice.observe(load.is_backlog, committed.seconds, load.seconds)

    def _match_and_commit(self, passes: MatchPasses) -> tuple[Rows, CommitResult]:
        """Return rows that include the micro-batch's summary, and the result of its commit."""
        tasks, end = self.tasks, passes.end
        marker = partial(self.alerts.marker_rows, end)
        limit = None if tasks is None else tasks.driver_limit(end, passes.pieces)
        if tasks is None or limit is not None:
            results = passes.last(limit)
            if tasks is None or tasks.is_within_limit(results, end):
                last = marker()
                return results, self.output.commit([*results, *last], end, lambda: [*passes.last(), *last])
        results, committed = tasks.commit(passes, end, marker)
        log_step("events: the tasks committed up to %s", end)
        self.alerts.end_round()
        return results, committed

    @cached_property
    def _advice(self) -> CommitAdvice:
        return CommitAdvice(self.say)

    @cached_property
    def _slow_path_advice(self) -> SlowPathAdvice:
        return SlowPathAdvice(self.say)

    @cached_property
    def _idle_advice(self) -> IdleAdvice:
        return IdleAdvice(SourceTopics.of(self.task.topic), self.say)
