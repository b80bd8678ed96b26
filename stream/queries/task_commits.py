"""The driver's part of a micro-batch of events that the tasks commit; see ``job.commit``."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial

import msgspec
import pyarrow as pa
from confluent_kafka import KafkaError, KafkaException

from tocsin._compat.retirement import RetiredMethod, keep_names
from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.common.offsets import Offsets, SourceTopics, distance
from tocsin.stream.base.config.settings import Settings
from tocsin.stream.commit import failpoints
from tocsin.stream.commit.output import ATTEMPTS, CommitResult, TransactionalOutput
from tocsin.stream.commit.run_claim import RunClaim, task_id
from tocsin.stream.commit.task_output import CommitPlan, Outcome, commit_partition
from tocsin.stream.commit.task_rows import Finish, is_error, limit_output
from tocsin.stream.commit.task_watch import watching_tasks
from tocsin.stream.commit.transaction_errors import FENCED, Fenced, describe_output, overdue_error, transaction_error
from tocsin.stream.kafka import clients
from tocsin.stream.kafka.destinations import Demand
from tocsin.stream.kafka.formats import rows
from tocsin.stream.kafka.formats.rows import Kind
from tocsin.stream.kafka.formats.spool import inline_share
from tocsin.stream.queries.match_passes import MatchPasses
from tocsin.stream.queries.worker_pass import Rows

SMALL_BYTES = 4_000_000
"""The driver writes this much output in about the time that a task needs to start its producer."""

INITIAL_EVENT_BYTES = 1_000.0
"""The output that is expected of an event until a micro-batch has been measured."""

MEMORY_EVENTS = 1_000
"""When the output per event falls, the previous estimate weighs as much as this many events."""

HEAD_START_PASSES = 4
"""After a task was fenced, its successor's head start over speculative copies, in durations of that pass.

Spark keeps the result of the attempt that ends first, which is the fenced one, and kills the copy. Without a head start
that would repeat in every pass.
"""

_outcome_decoder = msgspec.msgpack.Decoder(Outcome)


@dataclass
class _Progress:
    """What the passes of one micro-batch have committed. ``failures`` counts by slot, since its last commit."""

    summaries: Rows = field(default_factory=list)
    outcomes: list[Outcome] = field(default_factory=list)
    failures: Counter[int] = field(default_factory=Counter)
    head_starts: dict[int, float] = field(default_factory=dict)
    pass_began: float = field(default_factory=time.monotonic)


class TaskCommits:
    """Commits micro-batches in their tasks. With ``job.commit = "auto"``, the driver commits the small ones.

    Parameters
    ----------
    settings
        The job's settings.
    output
        The event query's producer, which tracks the committed offsets.
    claim
        This run's claim.
    inline_bytes
        The most output that a task may return to the driver.

    Attributes
    ----------
    event_bytes
        The output that is expected of an event.
    """

    run = RetiredMethod("run_task_commits")

    def __init__(self, settings: Settings, output: TransactionalOutput, claim: RunClaim, inline_bytes: int) -> None:
        self._settings = settings
        self._output = output
        self._claim = claim
        self._group = clients.group_reader(settings, output.name)
        self._inline_bytes = min(inline_bytes, 2 * SMALL_BYTES) if settings.job.commit == "auto" else 0
        self._limit = partial(limit_output, self._inline_bytes)
        self.event_bytes = INITIAL_EVENT_BYTES

    def driver_limit(self, end: Offsets, pieces: int | None = None) -> Finish | None:
        """Return the limit on each task's output if the driver should try to commit this micro-batch, or None."""
        share = min(self._inline_bytes, inline_share(self._settings.job.spool_bytes, pieces or 1))
        if self._events(end) * self.event_bytes >= share / 2:
            return None
        return self._limit if pieces is None else partial(limit_output, share)

    def is_within_limit(self, results: Rows, end: Offsets) -> bool:
        """Return whether a pass with the `driver_limit` has returned all its output, and learn from its size."""
        if rows.values_of(results, Kind.OVERFLOW):
            return False
        self._learn(results, sum(batch.nbytes for batch in results))
        return True

    def commit(self, passes: MatchPasses, end: Offsets, marker: Callable[[], Rows] = list) -> tuple[Rows, CommitResult]:
        """Let the tasks match and commit a micro-batch; return their summaries, and the result of their commits.

        If the driver must commit the last offsets, it commits the rows of ``marker`` with them. Otherwise a crash could
        leave offsets that the alert log lacks, and the alert stage would take them for a skipped backlog.

        Raises
        ------
        TocsinError
            Another job has taken over, or a partition's transaction failed repeatedly.
        """
        progress = _Progress()
        source, committed = SourceTopics(self._settings.topics.event_topics), self._output.committed
        start = {source.locate(slot): committed.get(slot, 0) for slot in end}
        with self._output.delegated(), watching_tasks(self._group, start, self._output.budget):
            self._await_leaders([])
            for results in passes.each(self._committing(progress, end)):
                self._settle(progress, results)
        return self._complete(progress, end, marker)

    def _events(self, end: Offsets) -> int:
        return max(1, distance(self._output.committed, end))

    def _learn(self, summaries: Rows, size: int) -> None:
        """Update the expected output of an event. Too low an estimate costs a second pass, so it falls gradually."""
        if events := rows.total_counts(summaries).records:  # offsets can also be markers and aborted records
            average = (MEMORY_EVENTS * self.event_bytes + size) / (MEMORY_EVENTS + events)
            self.event_bytes = max(size / events, average)

    def _committing(self, progress: _Progress, end: Offsets) -> Finish:
        # Each pass serializes the plan again, with the offsets, head starts and budget that `_settle` has changed.
        output, token = self._output, self._claim.token
        plan = CommitPlan(
            self._settings,
            output.topics,
            self._group,
            token,
            output.committed,
            end,
            progress.head_starts,
            output.budget,
        )
        return partial(commit_partition, plan)

    def _complete(self, progress: _Progress, end: Offsets, marker: Callable[[], Rows]) -> tuple[Rows, CommitResult]:
        self._output.topics.destinations.forgive()
        if self._output.covers(end):
            failpoints.reach("events.committed")
            self._output.keep_alive()  # under load the supervisor may never find the producer free
        else:  # the tasks have succeeded, so they left only transaction markers and aborted records
            self._output.commit(marker(), end)
        self._learn(progress.summaries, sum(outcome.size for outcome in progress.outcomes))
        letters = sum((Counter(outcome.letters) for outcome in progress.outcomes), Counter[tuple[str, str]]())
        seconds = max((outcome.seconds for outcome in progress.outcomes), default=0.0)
        past_retention = sum((Counter(outcome.past_retention) for outcome in progress.outcomes), Counter[str]())
        return progress.summaries, CommitResult(seconds, letters, past_retention)

    def _settle(self, progress: _Progress, results: Sequence[pa.RecordBatch]) -> None:
        """Record what a pass has committed, and prepare the next pass of the partitions that failed."""
        # Each search of a batch has a fixed cost, so the tasks' small batches are joined first.
        results = pa.Table.from_batches(results, rows.SCHEMA).combine_chunks().to_batches()
        progress.summaries += [batch.filter(~is_error(batch)) for batch in results]
        progress.head_starts.clear()
        outcomes = list(map(_outcome_decoder.decode, rows.values_of(results, Kind.OUTCOME)))
        self._output.budget.adopt([outcome.budget for outcome in outcomes if outcome.budget is not None])
        blamed = {topic: cause for outcome in outcomes for topic, cause in outcome.blamed.items()}
        self._output.topics.destinations.blame(blamed)
        for outcome in outcomes:
            progress.outcomes.append(outcome)
            if outcome.offset > self._output.committed.get(outcome.slot, 0):
                self._output.committed[outcome.slot] = outcome.offset
                progress.failures[outcome.slot] = 0
            if outcome.overdue is not None:
                progress.failures[outcome.slot] += 1
                if progress.failures[outcome.slot] >= ATTEMPTS:  # other tasks share the quota, and may have used it up
                    raise self._overdue_error(outcome.slot, *outcome.overdue)
            if outcome.error is not None:
                code, _, seconds = outcome.error
                if code in FENCED and seconds < self._settings.job.transaction_timeout_ms / 1000:
                    progress.head_starts[outcome.slot] = HEAD_START_PASSES * (time.monotonic() - progress.pass_began)
                progress.failures[outcome.slot] += 1
                self._recover(outcome.slot, *outcome.error, is_last=progress.failures[outcome.slot] >= ATTEMPTS)
        if unavailable := [topic for outcome in outcomes for topic in outcome.unavailable]:
            self._await_leaders(unavailable)
        progress.pass_began = time.monotonic()

    def _await_leaders(self, topics: list[str]) -> None:
        """Wait for these destinations on behalf of all tasks, and look whether earlier outages have ended."""
        try:
            self._output.topics.destinations.prepare(Demand(frozenset(topics)))
        except KafkaException as exception:
            raise transaction_error(self._settings, self._output.name, exception.args[0], 0.0) from exception

    def _overdue_error(self, slot: int, offset: int, size: int) -> TocsinError:
        place = SourceTopics(self._settings.topics.event_topics).locate(slot)
        return overdue_error(self._settings, task_id(self._settings, *place), describe_output(*place, offset), size)

    def _recover(self, slot: int, code: int, text: str, seconds: float, is_last: bool) -> None:
        error = KafkaError(code, text)
        if code in FENCED:
            self._claim.publish()  # raises if another job has taken over; restores a token that was removed
        if is_last:
            name = task_id(self._settings, *SourceTopics(self._settings.topics.event_topics).locate(slot))
            if code in FENCED and seconds <= self._settings.job.transaction_timeout_ms / 1000:
                raise Fenced(
                    f"the task of {name} failed {ATTEMPTS} times, although no other job has started: {text}; look for "
                    f"copies from spark.speculation or tasks of an earlier run, and restart the job"
                )
            raise transaction_error(self._settings, name, error, seconds)
        self._output.topics.adapt_to(error)


def writing_seconds(results: Rows) -> dict[int, float]:
    """Return the time that each partition's last task has spent on producing records, by slot."""
    outcomes = map(_outcome_decoder.decode, rows.values_of(results, Kind.OUTCOME))
    return {outcome.slot: outcome.producing for outcome in outcomes}


keep_names(__name__, "Match")
