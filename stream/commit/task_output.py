"""Commits one partition's notifications, dead letters and offset from inside its task.

The driver tells the task the committed offset C at which matching starts. Before it writes anything, the task

1. calls ``init_transactions`` with the partition's transactional id, which fences every other attempt and resolves
   its open transaction;
2. checks that its run is still the newest (see `tocsin.stream.commit.run_claim`); and
3. checks that the group's offset has not passed C.

From then on, another attempt can move the offset only by fencing this one. The three steps take several round trips, so
they run in a thread while the task matches. A task never retries: it reports the offset that it found or reached, and
the driver runs another pass from there.

A worker can outlive its task, so it commits only up to the last record that it has read (see `TaskInput`). The driver
commits the remaining offsets once Spark reports that the tasks have succeeded.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import NamedTuple

import msgspec
import pyarrow as pa
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

from tocsin.stream.commit import failpoints
from tocsin.stream.commit.output import PART_OF_TIMEOUT, REQUEST_SECONDS
from tocsin.stream.commit.record_writer import RecordWriter
from tocsin.stream.commit.run_claim import task_id
from tocsin.stream.commit.task_rows import Batches, TaskInput, WorkerFunction, drain, is_error, peek_slot
from tocsin.stream.commit.transaction_errors import cause_of
from tocsin.stream.common.offsets import Offsets, SourceTopics
from tocsin.stream.config.query_names import EVENTS, SUBSCRIPTIONS, group_of
from tocsin.stream.config.settings import Settings
from tocsin.stream.kafka import clients
from tocsin.stream.kafka.output_topics import OutputTopics
from tocsin.stream.workers import rows
from tocsin.stream.workers.rows import Kind
from tocsin.stream.workers.transaction_parts import Row, rows_of

HELD_BYTES = 8_000_000
"""Output that a task collects before it opens a transaction. Slow matching with little output then cannot time out."""

QUEUE_KILOBYTES = 32_768
"""The default size of a task's producer queue. Every worker has one, so it is smaller than the driver's."""

_offsets_decoder = msgspec.msgpack.Decoder(Offsets)

_groups: dict[str, tuple[clients.Configuration, Consumer]] = {}
"""This process's readers of committed offsets, by group."""


class CommitPlan(NamedTuple):
    """What the tasks of one pass need to commit. The driver has resolved the secrets in the client configurations.

    Attributes
    ----------
    settings
        The names of the job and its topics, and the limits of a transaction.
    topics
        The output topics' limits, and the producer's configuration.
    group
        The configuration of a reader of committed offsets.
    token
        The run's token.
    committed, end
        The offsets at which matching starts, and the micro-batch's end offsets.
    head_starts
        The seconds that further attempts leave to a task's first one before they fence it, by slot.
    """

    settings: Settings
    topics: OutputTopics
    group: clients.Configuration
    token: str
    committed: Offsets
    end: Offsets
    head_starts: Mapping[int, float] = {}


class Outcome(msgspec.Struct):
    """What a task has committed.

    Attributes
    ----------
    slot, offset
        Its partition, and the highest offset that it knows to be committed there.
    size, letters
        The bytes of its output, and its number of dead letters by source topic and reason.
    seconds
        The time that it waited for Kafka and produced records.
    error
        The code and text of the Kafka error that ended it, and the age of its transaction in seconds.
    """

    slot: int
    offset: int
    size: int = 0
    letters: dict[tuple[str, str], int] = {}
    seconds: float = 0.0
    error: tuple[int, str, float] | None = None


class _Overtaken(Exception):
    """Another attempt has committed some of the task's events."""


def commit_partition(plan: CommitPlan, function: WorkerFunction, batches: Batches) -> Batches:
    """Run a task of one partition and commit its records.

    Yields
    ------
    pyarrow.RecordBatch
        The task's summary rows if it has committed all its input, otherwise a row that postpones the micro-batch or
        stops the job. Then its `Outcome`. Nothing if the task has no uncommitted input.
    """
    slot, batches = peek_slot(SourceTopics(plan.settings.topics.event_topics), batches)
    if slot is not None and plan.committed.get(slot, 0) < plan.end[slot]:
        output, source = PartitionOutput(plan, slot), TaskInput(batches)
        try:
            results = output.commit(function(source), source)
        finally:
            output.close()
        drain(batches)
        yield from results
        yield rows.struct_row(Kind.OUTCOME, output.outcome)
    drain(batches)


class PartitionOutput:
    """The transactional producer of one task attempt."""

    def __init__(self, plan: CommitPlan, slot: int) -> None:
        settings = plan.settings
        self.outcome = Outcome(slot, plan.committed.get(slot, 0))
        self._plan = plan
        self._place = SourceTopics(settings.topics.event_topics).locate(slot)
        self._name = task_id(settings, *self._place)
        self._producer = Producer(_producer_configuration(plan, self._name))
        self._writer = RecordWriter(settings, plan.topics, self._producer)
        self._held: list[pa.RecordBatch] = []
        self._summary: list[Row] = []
        self._rows = 0
        self._opened: float | None = None
        self._thread = ThreadPoolExecutor(1)
        self._found = self._thread.submit(self._acquire)

    def commit(self, output: Batches, source: TaskInput | None = None) -> list[pa.RecordBatch]:
        """Commit a task's output, and return the rows for the driver.

        Without the ``source`` of the output, the caller vouches that the output is complete.
        """
        end = self._plan.end[self.outcome.slot]
        try:
            for batch in output:
                if (errors := is_error(batch)).any():
                    return [batch.filter(errors)]
                self._add(batch, end)
            reached = end if source is None else min(source.last_offset + 1, end)
            if reached > self.outcome.offset:
                self._commit_part(reached)
            else:  # only the summary is left; committing the same offset again could undo a commit of the driver
                self._summary += [row for batch in self._held for row in rows_of(batch)]
        except _Overtaken:
            return [] if self.outcome.offset >= end else [self._postpone("an earlier attempt committed a part of it")]
        except KafkaException as exception:
            error = cause_of(self._producer, exception.args[0])
            self.outcome.error = error.code(), error.str(), self._age()
            _groups.clear()  # a consumer that has lost its broker repeatedly can stall permanently
            return [self._postpone(f"{error.str()} ({error.name()})")]
        kept = [row for row in self._summary if row[0] not in (Kind.COMMIT_BOUNDARY, Kind.TOPIC)]
        return [rows.record_batch(kind, [key], [value]) for kind, key, value in kept]

    def close(self) -> None:
        """Abort an open transaction, which would hold back consumers. If that fails, the next attempt aborts it."""
        self._thread.shutdown()
        if self._opened is not None:
            with suppress(KafkaException):
                self._producer.abort_transaction(clients.REQUEST_SECONDS)

    def _acquire(self) -> int:
        """Take the transactional id, check the token, and return the committed offset (steps 1 to 3)."""
        settings = self._plan.settings
        if (seconds := self._plan.head_starts.get(self.outcome.slot)) and not _is_first_attempt():
            time.sleep(seconds)
            with suppress(KafkaException):  # a copy that has lost the race must not fence the next micro-batch's task
                if (found := self._read_offset()) > self.outcome.offset:
                    return found
        self._producer.init_transactions(REQUEST_SECONDS)
        failpoints.reach("task.initialized")
        if clients.committed_metadata(self._group(SUBSCRIPTIONS), settings.topics.subscriptions) != self._plan.token:
            raise KafkaException(KafkaError(KafkaError._FENCED, "the token of this run has been replaced"))
        return clients.retry_transient(self._read_offset)

    def _read_offset(self) -> int:
        topic, partition = self._place
        return clients.committed_offsets(self._group(EVENTS), topic, [partition]).get(partition, 0)

    def _add(self, batch: pa.RecordBatch, end: int) -> None:
        """Hold or write rows, and commit if they end with a boundary and the transaction has reached a limit."""
        job = self._plan.settings.job
        self._held.append(batch)
        self._rows += batch.num_rows
        self.outcome.size += batch.nbytes
        if self._opened is not None or sum(held.nbytes for held in self._held) > HELD_BYTES:
            self._write()
        due = self._rows >= job.max_matches_at_once or self._age() > PART_OF_TIMEOUT * job.transaction_timeout_ms / 1000
        if due and batch.num_rows and batch.column(0)[-1].as_py() == Kind.COMMIT_BOUNDARY:
            [offset] = _offsets_decoder.decode(batch.column(2)[-1].as_py()).values()
            if offset < end:  # otherwise only the summary follows
                self._commit_part(offset)

    def _write(self) -> None:
        """Produce the held rows, opening a transaction if necessary."""
        began = time.monotonic()
        if self._opened is None:
            if (found := self._found.result()) > self.outcome.offset:
                self.outcome.offset = found
                raise _Overtaken
            self._producer.begin_transaction()
            self._opened = time.monotonic()
        for batch in self._held:
            self._summary += self._writer.write(rows_of(batch))
        self._held = []
        self.outcome.seconds += time.monotonic() - began

    def _commit_part(self, offset: int) -> None:
        self._write()
        failpoints.reach("task.produced")
        began, group = time.monotonic(), self._group(EVENTS).consumer_group_metadata()
        self._producer.send_offsets_to_transaction([TopicPartition(*self._place, offset)], group, REQUEST_SECONDS)
        failpoints.reach("task.offsets-sent")
        self._producer.commit_transaction(REQUEST_SECONDS)
        self._opened, self._rows = None, 0
        self.outcome.offset, self.outcome.letters = offset, Counter(self._writer.letters)
        self.outcome.seconds += time.monotonic() - began
        failpoints.reach("task.committed")

    def _age(self) -> float:
        return 0.0 if self._opened is None else time.monotonic() - self._opened

    def _postpone(self, reason: str) -> pa.RecordBatch:
        return rows.record_batch(Kind.POSTPONED, [None], [f"{self._name} did not commit: {reason}".encode()])

    def _group(self, query: str) -> Consumer:
        name = group_of(self._plan.settings, query)
        configuration = self._plan.group | {"group.id": name}
        if name not in _groups or _groups[name][0] != configuration:
            _groups[name] = configuration, Consumer(configuration)
        consumer = _groups[name][1]
        consumer.poll(0)  # or its log lines and errors would pile up
        return consumer


def _is_first_attempt() -> bool:
    from pyspark import TaskContext

    context = TaskContext.get()
    return context is None or context.attemptNumber() == 0


def _producer_configuration(plan: CommitPlan, name: str) -> clients.Configuration:
    configuration = plan.topics.producer | {"transactional.id": name}
    if "queue.buffering.max.kbytes" not in plan.settings.kafka.client:
        largest = int(configuration["message.max.bytes"]) // 1024 + 1
        configuration["queue.buffering.max.kbytes"] = max(QUEUE_KILOBYTES, largest)
    return configuration
