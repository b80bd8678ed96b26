"""Runs single transactions of one of the driver's producers, and recovers from those that fail."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import closing
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from tocsin.schemas.errors import TocsinError
from tocsin.stream.commit.budget import TransactionBudget
from tocsin.stream.commit.destination_checks import FailedRecords
from tocsin.stream.commit.record_writer import Overdue, RecordWriter
from tocsin.stream.commit.transaction_errors import FENCED, cause_of, transaction_error
from tocsin.stream.common.offsets import Offsets, SourceTopics
from tocsin.stream.config.query_names import SUBSCRIPTIONS, group_of
from tocsin.stream.config.settings import Settings
from tocsin.stream.kafka import clients
from tocsin.stream.kafka.output_topics import OutputTopics
from tocsin.stream.kafka.producer import Producer

ATTEMPTS = 4
"""Maximum attempts at a transaction that Kafka asks to abort, and at a retriable call."""

REQUEST_SECONDS = 60.0

LONG_PAUSE_SECONDS = 3600.0
"""After this long without a commit, another job may have run and its offsets may have expired since."""


class TransactionalProducer:
    """The base of `tocsin.stream.commit.output.TransactionalOutput`, which describes the parameters and attributes."""

    def __init__(
        self,
        settings: Settings,
        query: str,
        source: str,
        partitions: int | Sequence[int] | Callable[[], Sequence[int]],
    ) -> None:
        self.name = name = group_of(settings, query)
        self.metadata = self.run_token = ""
        self.topics = OutputTopics(settings, clients.transactional_producer(settings, name))
        self.budget = TransactionBudget.of(settings)
        self._settings = settings
        self._source = SourceTopics.of(source)
        self._create_producer()
        self._group = Consumer(clients.group_reader(settings, name))
        self._committed_at = time.time()  # unlike the monotonic clock, this advances while the host is suspended
        try:
            call_with_retries(self._producer.init_transactions, REQUEST_SECONDS)
            self._partitions = partitions() if callable(partitions) else partitions
            self.committed = self._read_committed(self._partitions)
        except KafkaException as exception:
            raise self._fatal(exception.args[0], 0.0) from exception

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

    def close(self) -> None:
        """Close the group's consumer. An open transaction is left for the next start to abort."""
        self._group.close()

    def _create_producer(self) -> None:
        reports = FailedRecords()
        callbacks = reports.configuration(self.topics) | {"throttle_cb": self.budget.on_throttle}
        self._producer = Producer(self.topics.producer | callbacks)
        self._writer = RecordWriter(self._settings, self.topics, self._producer, reports)

    def _record_commit(self, offsets: Offsets) -> None:
        """Only offsets postpone `keep_alive`: they would expire although transactions without them continue."""
        self.committed.update(offsets)
        self._committed_at = time.time()

    def _transact(self, fill: Callable[[], None], is_last: bool = False) -> bool:
        """Run ``fill`` in a transaction and commit it, retrying if Kafka requires an abort.

        Return False if it was aborted because the brokers were too slow. ``is_last`` gives them more time.
        """
        attempt = 0
        while True:
            began, writer = time.monotonic(), self._writer
            writer.letters = Counter()
            writer.begin(self.budget.deadline(began, is_last))
            try:
                self._producer.begin_transaction()
                fill()
                writer.flush()
                call_with_retries(self._producer.commit_transaction, REQUEST_SECONDS)
            except Overdue:
                self._start_over(began)
                break
            except KafkaException as exception:
                error = cause_of(self._producer, exception.args[0])
                if self._recover_from_timeout(error, began):
                    break
                if not error.fatal() and error.code() not in FENCED and (blamed := writer.blame()):
                    self.topics.blame(blamed)  # bounds these attempts
                    self._start_over(began)
                    continue
                attempt += 1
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
                self.topics.forgive()
                return True
        return False

    def _start_over(self, began: float) -> None:
        """Abort a transaction that may have queued records, and replace the producer.

        The abort drops those records, and librdkafka reuses their sequence numbers. A broker that has written some of
        them would take the next records for duplicates, unless the epoch is new.
        """
        writer = self._writer
        self._abort(began)
        if self._writer is writer:
            self._replace_producer(began)

    def _abort(self, began: float, renew: bool = False) -> None:
        """Abort the current transaction. A fenced producer often learns of the fencing only here."""
        try:
            call_with_retries(self._producer.abort_transaction, REQUEST_SECONDS)
            if renew:
                self._renew_id()
            self._check_no_successor()
        except KafkaException as exception:
            if not self._recover_from_timeout(cause_of(self._producer, exception.args[0]), began):
                raise self._fatal(exception.args[0], time.monotonic() - began) from exception

    def _recover_from_timeout(self, error: KafkaError, began: float) -> bool:
        """Replace the producer if the brokers have aborted its transaction under a quota, and return whether they have.

        A successor causes the same error, and must not be fenced in turn. So this first looks for the traces of one.
        """
        if not self.budget.is_quota_timeout(error, time.monotonic() - began):
            return False
        try:
            self._check_token()
            self._check_no_successor()
        except KafkaException as exception:
            raise self._fatal(exception.args[0], 0.0) from exception
        self._replace_producer(began)
        return True

    def _replace_producer(self, began: float) -> None:
        """Abort the current transaction by starting a new producer with the same id, as a restart would.

        After a change of leader, a broker can reject the next sequence number. librdkafka treats that as fatal.
        """
        self._create_producer()
        try:
            call_with_retries(self._producer.init_transactions, REQUEST_SECONDS)
            self._check_token()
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

    def _check_token(self) -> None:
        """Check that no successor has replaced the metadata or the run token. It may not have moved any offset yet."""
        if self.metadata and self.read_metadata() != self.metadata:
            raise KafkaException(KafkaError(KafkaError._FENCED))
        if self.run_token:
            settings = self._settings
            with closing(Consumer(clients.group_reader(settings, group_of(settings, SUBSCRIPTIONS)))) as group:
                if clients.committed_metadata(group, settings.topics.subscriptions) != self.run_token:
                    raise KafkaException(KafkaError(KafkaError._FENCED))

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

    def _send_offsets(self, end: Offsets, metadata: str = "") -> None:
        metadata = metadata or self.metadata
        extra = (metadata,) if metadata else ()
        positions = [TopicPartition(*self._source.locate(slot), end[slot], *extra) for slot in sorted(end)]
        self._producer.send_offsets_to_transaction(positions, self._group.consumer_group_metadata(), REQUEST_SECONDS)

    def _read_committed(self, partitions: int | Sequence[int]) -> Offsets:
        def read(topic: str, number: int) -> Offsets:
            return clients.retry_transient(lambda: clients.committed_offsets(self._group, topic, range(number)))

        counts = zip(self._source.names, [partitions] if isinstance(partitions, int) else partitions, strict=True)
        return self._source.join({topic: read(topic, number) for topic, number in counts})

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
