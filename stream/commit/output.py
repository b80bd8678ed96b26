"""Writes a micro-batch's notifications, dead letters and source offsets in one Kafka transaction.

For a micro-batch that ends at offsets E:

1. At startup, call ``init_transactions`` with the query's transactional id. Kafka fences earlier producers with that id
   and resolves their open transaction. Only then read the group's committed offsets C. A group without offsets first
   commits the offsets at which the query starts.
2. Compute the micro-batch's rows. Nothing is visible yet.
3. If C covers E, an earlier run committed this micro-batch: skip it.
4. Call ``begin_transaction`` and produce the notifications and dead letters in order.
5. Call ``send_offsets_to_transaction`` with E, or with C in partitions where that is higher.
6. Call ``commit_transaction``. Records and offsets become visible together or not at all.
7. Spark records the micro-batch as complete.

A large micro-batch repeats steps 4 to 6 for parts that hold whole events, each with the offsets it has reached (see
`tocsin.stream.workers.transaction_parts`). A replay resumes after the last committed part.

After a crash before step 6, step 1 aborts the open transaction and Spark replays the micro-batch. After a crash between
steps 6 and 7, Spark replays it and step 3 skips it. Either way a ``read_committed`` consumer sees each notification
exactly once. ``docs/delivery.md`` describes the full protocol.

Step 1 is not repeated after a fencing error, because the job would then fence its successor.

With ``job.commit``, the tasks can commit the events instead; see `tocsin.stream.commit.task_output`.
"""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, NamedTuple

import pyarrow as pa
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

from tocsin.schemas.errors import TocsinError
from tocsin.stream.commit import failpoints
from tocsin.stream.commit.record_writer import ROWS_PER_POLL, RecordWriter
from tocsin.stream.commit.transaction_errors import FENCED, TOO_LARGE, cause_of, transaction_error
from tocsin.stream.common.offsets import Offsets, SourceTopics, at_least, covers
from tocsin.stream.config.query_names import group_of, state_topic_of
from tocsin.stream.config.settings import Settings
from tocsin.stream.kafka import clients
from tocsin.stream.kafka.output_topics import OutputTopics
from tocsin.stream.workers.transaction_parts import Row, TransactionParts

__all__ = ["FENCED", "ROWS_PER_POLL", "TOO_LARGE", "CommitResult", "TransactionalOutput", "call_with_retries"]

ATTEMPTS = 4
"""Maximum attempts at a transaction that Kafka asks to abort, and at a retriable call."""

REQUEST_SECONDS = 60.0

PART_OF_TIMEOUT = 0.25
"""After this fraction of its timeout, a transaction commits at the next boundary. The rest allows for slow brokers."""

KEEP_ALIVE_SECONDS = 60.0
"""An idle query commits its offsets again at this interval. Kafka expires unused ids and offsets after seven days."""

LONG_PAUSE_SECONDS = 3600.0
"""After this long without a commit, another job may have run and its offsets may have expired since."""


class CommitResult(NamedTuple):
    """The result of a commit: its duration, and the number of dead letters by source topic and reason."""

    seconds: float
    dead_letters: Counter[tuple[str, str]]


class TransactionalOutput:
    """A query's transactional producer. Only the query's own thread may use it, unless a method says otherwise.

    Parameters
    ----------
    settings
        The brokers, output topics, job name and transaction timeout.
    query
        ``events``, ``subscriptions`` or ``alerts``. With the job's name it forms the transactional id and the group.
    source
        The topic that the query reads and commits offsets for. With a comma-separated list, offsets are keyed by slot.
    partitions
        The source topic's number of partitions, or that of each topic. A function that returns them is called after the
        earlier drivers are fenced and before the committed offsets are read.

    Attributes
    ----------
    committed
        The group's committed offsets.
    metadata
        The text that is committed with every offset.
    topics
        What the output topics accept.
    """

    def __init__(
        self,
        settings: Settings,
        query: str,
        source: str,
        partitions: int | Sequence[int] | Callable[[], Sequence[int]],
    ) -> None:
        self.name = name = group_of(settings, query)
        self.metadata = ""
        self.topics = OutputTopics(settings, clients.transactional_producer(settings, name))
        self.state_record_bytes = self.topics.record_bytes[state_topic_of(settings)]
        self._query = query
        self._source = SourceTopics.of(source)
        self._timeout = settings.job.transaction_timeout_ms / 1000
        self._max_rows = settings.job.max_matches_at_once
        self._producer = Producer(self.topics.producer)
        self._writer = RecordWriter(settings, self.topics, self._producer)
        self._group = Consumer(clients.group_reader(settings, name))
        self._settings = settings
        self._busy = threading.Lock()
        self._is_delegated = False
        self._committed_at = time.time()  # unlike the monotonic clock, this advances while the host is suspended
        try:
            call_with_retries(self._producer.init_transactions, REQUEST_SECONDS)
            self._partitions = partitions() if callable(partitions) else partitions
            self.committed = self._read_committed(self._partitions)
        except KafkaException as exception:
            raise self._fatal(exception.args[0], 0.0) from exception

    def covers(self, end: Offsets) -> bool:
        """Return whether a batch that ends at ``end`` has been committed already (step 3)."""
        return covers(self.committed, end)

    def begin_at(self, offsets: Offsets) -> None:
        """Commit the query's start offsets, for a group that has none or whose offsets are invalid.

        After this, a group without offsets must have lost them. That lets a restart decide whether an interrupted
        micro-batch was committed, even the very first one.

        Raises
        ------
        TocsinError
            As for `commit`.
        """
        self._transact(lambda: call_with_retries(self._send_offsets, offsets))
        self._record_commit(offsets)

    def commit(self, batches: Sequence[pa.RecordBatch], end: Offsets) -> CommitResult:
        """Commit the rows and the offsets ``end`` (steps 4 to 6), in several transactions if there are very many rows.

        Raises
        ------
        TocsinError
            Another job with this name has fenced this one, or the transaction failed permanently.
        """
        began, letters = time.monotonic(), Counter[tuple[str, str]]()
        end = at_least(end, self.committed)  # a query that catches up must not rewind the group
        parts = TransactionParts(batches, end, self._max_rows, self._timeout * PART_OF_TIMEOUT)
        while not parts.done:
            with self._busy:
                self._commit_part(parts)
            letters += self._writer.letters
            parts.accept()
        return CommitResult(time.monotonic() - began, letters)

    def commit_rows(self, part: Sequence[Row]) -> Counter[tuple[str, str]]:
        """Commit rows without offsets, and return the number of dead letters by source topic and reason.

        Raises
        ------
        TocsinError
            As for `commit`.
        """
        with self._busy:
            self._transact(lambda: self._write(part))
        return self._writer.letters

    def commit_at(self, part: Sequence[Row], offsets: Offsets, metadata: str) -> CommitResult:
        """Commit rows, offsets and new `metadata` in one transaction.

        Raises
        ------
        TocsinError
            As for `commit`.
        """
        began = time.monotonic()

        def fill() -> None:
            self._write(part)
            self._add_offsets(offsets, metadata)

        with self._busy:
            self._transact(fill)
            self._record_commit(offsets)
            self.metadata = metadata
        self._reach("committed")
        return CommitResult(time.monotonic() - began, self._writer.letters)

    def keep_alive(self) -> None:
        """Commit the committed offsets again if the query has been idle for a while. Any thread may call this.

        This keeps the transactional id and the offsets from expiring, and lets an idle job notice that it was fenced.

        Raises
        ------
        TocsinError
            As for `commit`.
        """
        if abs(time.time() - self._committed_at) >= KEEP_ALIVE_SECONDS and self._busy.acquire(blocking=False):
            try:
                if not self._is_delegated:
                    self.begin_at(self.committed)
            finally:
                self._busy.release()

    @contextmanager
    def delegated(self) -> Iterator[None]:
        """Suspend `keep_alive` while tasks commit, because it would rewind their offsets.

        The caller brings `committed` up to date. If it raises instead, `keep_alive` stays suspended.
        """
        with self._busy:
            self._is_delegated = True
        yield
        self._is_delegated = False

    def read_metadata(self) -> str:
        """Return the metadata that is committed for the first partition.

        Raises
        ------
        TocsinError
            As for `commit`.
        """
        try:
            return clients.committed_metadata(self._group, self._source.names[0])
        except KafkaException as exception:
            raise self._fatal(exception.args[0], 0.0) from exception

    def commit_metadata(self) -> None:
        """Commit `metadata` for the first partition, without moving its offset. Any thread may call this.

        Raises
        ------
        TocsinError
            As for `commit`.
        """
        with self._busy:
            self.begin_at({0: self.committed.get(0, 0)})

    def _commit_part(self, parts: TransactionParts) -> None:
        """Write a part in a transaction of its own."""

        def fill() -> None:
            self._write(parts.rows())
            self._add_offsets(parts.offsets)

        self._transact(fill)
        self._record_commit(parts.offsets)
        self._reach("committed")

    def _record_commit(self, offsets: Offsets) -> None:
        """Only offsets postpone `keep_alive`: they would expire although transactions without them continue."""
        self.committed.update(offsets)
        self._committed_at = time.time()

    def _transact(self, fill: Callable[[], None]) -> None:
        """Run ``fill`` in a transaction and commit it, retrying if Kafka requires an abort."""
        for attempt in range(1, ATTEMPTS + 1):
            began = time.monotonic()
            try:
                self._producer.begin_transaction()
                fill()
                call_with_retries(self._producer.commit_transaction, REQUEST_SECONDS)
            except KafkaException as exception:
                error = cause_of(self._producer, exception.args[0])
                out_of_order = error.fatal() and error.code() == KafkaError.OUT_OF_ORDER_SEQUENCE_NUMBER
                if not (error.txn_requires_abort() or out_of_order) or attempt == ATTEMPTS:
                    raise self._fatal(error, time.monotonic() - began) from exception
                if out_of_order:
                    self._replace_producer(began)
                    continue
                # The first abort may have renewed an expired id already.
                self._abort(began, renew=attempt > 1 and error.code() == KafkaError.INVALID_PRODUCER_ID_MAPPING)
                self.topics.adapt_to(error)
            else:
                return

    def _abort(self, began: float, renew: bool) -> None:
        """Abort the current transaction. A fenced producer often learns of the fencing only here."""
        try:
            call_with_retries(self._producer.abort_transaction, REQUEST_SECONDS)
            if renew:
                self._renew_id()
            self._check_no_successor()
        except KafkaException as exception:
            raise self._fatal(exception.args[0], time.monotonic() - began) from exception

    def _replace_producer(self, began: float) -> None:
        """Abort the current transaction by starting a new producer with the same id, as a restart would.

        After a change of leader, a broker can reject the next sequence number. librdkafka treats that as fatal.
        """
        self._producer = Producer(self.topics.producer)
        self._writer = RecordWriter(self._settings, self.topics, self._producer)
        try:
            call_with_retries(self._producer.init_transactions, REQUEST_SECONDS)
            if self.metadata and self.read_metadata() != self.metadata:  # a successor has replaced the run token
                raise KafkaException(KafkaError(KafkaError._FENCED))
            self._check_no_successor()
        except KafkaException as exception:
            raise self._fatal(exception.args[0], time.monotonic() - began) from exception

    def _renew_id(self) -> None:
        """Register an expired transactional id again, unless another producer holds it now.

        A producer that presents its old producer id is either accepted or fenced, and fences nobody (KIP-360).
        librdkafka does so when it aborts after a rejected record, but not after rejected offsets. So this sends a
        record, which the coordinator rejects before it is written.
        """
        self._producer.begin_transaction()
        self._writer.send(self._settings.topics.dead_letters, b"", b"", [])
        self._producer.flush(REQUEST_SECONDS)
        call_with_retries(self._producer.abort_transaction, REQUEST_SECONDS)

    def _check_no_successor(self) -> None:
        """Check that the group's offsets are still this job's. Kafka forgets a successor whose id has expired too."""
        found = self._read_committed(self._partitions)
        if any(self.committed.get(place) != offset for place, offset in found.items()):
            raise KafkaException(KafkaError(KafkaError._FENCED))
        if self.committed and not found and time.time() - self._committed_at > LONG_PAUSE_SECONDS:
            raise TocsinError(
                f"the offsets of {self.name} expired while the job was paused, so another job with this name may have "
                f"run meanwhile; restart the job if it should continue"
            )

    def close(self) -> None:
        """Close the group's consumer. An open transaction is left for the next start to abort."""
        self._group.close()

    def _reach(self, place: str) -> None:
        failpoints.reach(f"{self._query}.{place}")

    def _write(self, rows: Iterable[Row]) -> None:
        """Write a transaction's rows. Each attempt counts its dead letters from zero."""
        self._writer.letters = Counter()
        self._writer.write(rows)

    def _add_offsets(self, end: Offsets, metadata: str = "") -> None:
        """Add offsets to a transaction whose rows are written."""
        self._reach("produced")
        call_with_retries(self._send_offsets, end, metadata)
        self._reach("offsets-sent")

    def _send_offsets(self, end: Offsets, metadata: str = "") -> None:
        metadata = metadata or self.metadata
        extra = (metadata,) if metadata else ()
        positions = [TopicPartition(*self._source.locate(slot), end[slot], *extra) for slot in sorted(end)]
        self._producer.send_offsets_to_transaction(positions, self._group.consumer_group_metadata(), REQUEST_SECONDS)

    def _read_committed(self, partitions: int | Sequence[int]) -> Offsets:
        def read(topic: str, count: int) -> Offsets:
            return clients.retry_transient(lambda: clients.committed_offsets(self._group, topic, range(count)))

        counts = zip(self._source.names, [partitions] if isinstance(partitions, int) else partitions, strict=True)
        return self._source.join({topic: read(topic, count) for topic, count in counts})

    def _fatal(self, error: KafkaError, seconds: float) -> TocsinError:
        """Return the error for a transaction that failed permanently after ``seconds``."""
        return transaction_error(self._settings, self.name, cause_of(self._producer, error), seconds)


def call_with_retries(function: Callable[..., None], *args: Any) -> None:
    """Call a method of the transactional API, retrying retriable errors."""
    for _ in range(ATTEMPTS - 1):
        try:
            function(*args)
        except KafkaException as exception:
            if not exception.args[0].retriable():
                raise
        else:
            return
    function(*args)
