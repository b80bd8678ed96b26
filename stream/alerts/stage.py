"""The alert stage: applies the log to the alert state, and commits the alerts with its position in the log.

The state and the alerts are a function of the log alone. A *round* is the events up to the next marker. For each:

1. Merge the round's partitions by time, and pass the events through the state. Then advance the clock.
2. Skip the alerts that the committed position covers. After a restart, earlier rounds only rebuild the state.
3. Commit the other alerts with the new position, in several transactions if there are very many.
4. If the log since the last snapshot has outgrown the state, write a new snapshot, commit a position that names it,
   and delete the records before it.
"""

from __future__ import annotations

import gc
import math
import threading
import time
import uuid
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from itertools import chain
from pathlib import Path

from msgspec.structs import replace

from tocsin.index.alerts.messages import Firing
from tocsin.index.alerts.state import AlertState
from tocsin.index.columns.gc_pause import no_garbage_collection
from tocsin.schemas.codecs.avro_schemas import RegistryUnavailable
from tocsin.schemas.errors import TocsinError
from tocsin.stream.alerts.position import AlertOutput, Position
from tocsin.stream.alerts.records import alert_rows
from tocsin.stream.alerts.rounds import MessageSpool, merge_by_time
from tocsin.stream.alerts.snapshots import Message, restore, snapshot_rows
from tocsin.stream.commit import failpoints
from tocsin.stream.commit.progress import IndexProgress, Stopping
from tocsin.stream.common.wording import LogFunction
from tocsin.stream.config.settings import Settings
from tocsin.stream.counts.alert_recorder import AlertRecorder
from tocsin.stream.encoding import alert_log
from tocsin.stream.kafka import clients
from tocsin.stream.kafka.alert_topic import delete_records
from tocsin.stream.kafka.ranges import PartitionReader
from tocsin.stream.monitoring.alert_instruments import AlertInstruments
from tocsin.stream.workers.encoding import Encoding
from tocsin.stream.workers.transaction_parts import Row

MIN_SNAPSHOT_BYTES = 8_000_000
"""A shorter log is replayed in about a second."""

MESSAGE_COST, SUBSCRIPTION_COST = 1_000, 200
"""The bytes that a message counts for besides its value, and that a subscription adds to a snapshot."""

TRANSACTION_BYTES = 16_000_000
ALERTS_AT_ONCE = 256
"""So many alerts are encoded between two checks of a transaction's size."""

IDLE_COMMIT_SECONDS = 5.0
"""Rounds without alerts need no commit. One is made at this interval, so that the group's lag stays meaningful."""

POLL_SECONDS, REGISTRY_PAUSE_SECONDS = 0.1, 5.0


@dataclass(frozen=True, eq=False)
class StageContext:
    """What the stage needs from the job.

    Attributes
    ----------
    settings, encoding
        The job's settings, and its encoding of notifications.
    folder
        The checkpoint folder, for temporary files and statistics.
    progress
        The indexing progress.
    instruments, say
        The metrics, and the log.
    """

    settings: Settings
    encoding: Encoding
    folder: Path
    progress: IndexProgress
    instruments: AlertInstruments
    say: LogFunction


class AlertStage:
    """Follows the log from a committed position. One thread calls `run`; others may read the attributes.

    Attributes
    ----------
    state
        Its subscriptions change only when a `ChangeList` is applied.
    offset, last_change
        The offset below which the log has been applied, and the number of the last `ChangeList` before it.
    next_deadline
        That of the state after the last round.
    """

    def __init__(self, context: StageContext, output: AlertOutput, position: Position) -> None:
        self.state = AlertState()
        self.offset, self.last_change = -1, 0
        self.next_deadline: int | None = None
        self.stopping = threading.Event()
        self._context, self._output, self._position = context, output, position
        self._recorder = AlertRecorder(context.folder, context.say)
        self._round = MessageSpool(context.folder)
        self._removed: set[bytes] = set()  # during this round
        self._log_bytes = 0
        self._committed_at = -math.inf
        self._can_delete, self._is_restored = True, not position.snapshot

    def run(self) -> None:
        """Recover the state, and apply the log until `stopping` is set.

        Raises
        ------
        Stopping
            The stage was told to stop.
        TocsinError
            Another job has taken over, or a transaction failed permanently.
        """
        configuration = clients.reader(self._context.settings) | {"auto.offset.reset": "error"}
        with closing(PartitionReader(configuration, {(self._output.topic.topic, 0): self._position.start})) as reader:
            try:
                messages = self._read(reader)
                if not self._is_restored:
                    self.state, earlier = restore(messages, self._position.snapshot, self._context.folder)
                    messages, self._is_restored = chain(earlier, messages), True
                for message in messages:
                    self._apply(message)
            finally:
                self._round.close()

    def _read(self, reader: PartitionReader) -> Iterator[Message]:
        assembler = alert_log.MessageAssembler()
        while True:
            self._check_stop()
            for record in reader.poll(POLL_SECONDS, 64):
                key = record.key() or b""
                if self._is_restored and key.startswith(alert_log.SNAPSHOT_PREFIX):
                    continue
                if (value := assembler.add(key, record.value() or b"\0")) is not None:
                    yield Message(record.offset() or 0, key, value)
            if self._is_restored:
                (offset,) = reader.positions.values()
                self.next_deadline = self.state.next_deadline
                self.offset = offset
                self._context.instruments.state(self.state.keys, self.state.size)
                if offset >= self._position.offset:
                    self._recorder.update(self.state)

    def _apply(self, message: Message) -> None:
        self._log_bytes += MESSAGE_COST + len(message.value)
        if message.key.startswith(alert_log.EVENTS_PREFIX):
            self._round.add(message.key, message.value)
        elif message.key == alert_log.CHANGES_KEY:
            self._apply_changes(message.offset, alert_log.decode_changes(message.value))
        elif message.key == alert_log.MARKER_KEY:
            self._end_round(message.offset, alert_log.decode_marker(message.value))
            size = self.state.size + SUBSCRIPTION_COST * len(self.state)
            if message.offset + 1 >= self._position.offset and self._log_bytes > max(MIN_SNAPSHOT_BYTES, size):
                self._write_snapshot(message.offset + 1)

    def _apply_changes(self, offset: int, changes: alert_log.ChangeList) -> None:
        """Apply changes. A round can be open after a crash, and its matches must not count for another policy."""
        self.state.update((), changes.removed)
        self._removed.update(changes.removed)
        for new in changes.changed:
            if new.id in self._removed or (self.state.get(new.id) or new).policy != new.policy:
                self._end_round(offset, None)
                break
        self.state.update(changes.changed)
        self.last_change = changes.number

    @no_garbage_collection()  # a round creates no cycles, and scanning its events would take half of its time
    def _end_round(self, offset: int, marker: alert_log.Marker | None) -> None:
        """Apply the round that ends at ``offset``, and commit its alerts (steps 1 to 3)."""
        state, before = self.state, self._position
        is_replay = offset < before.offset
        skipped = math.inf if is_replay else before.delivered if offset == before.offset else 0
        evicted, suppressed = state.evicted, state.suppressed
        if marker is not None:
            state.set_conditions(marker.now, marker.memory_bytes)
        results = map(state.process, merge_by_time(self._round))
        count, size, rows, statuses = 0, 0, list[Row](), Counter[str]()
        for firings in chain(results, () if marker is None else state.advance(marker.clock)):
            self._check_stop()
            first = int(min(max(skipped - count, 0), len(firings)))
            for start in range(first, len(firings), ALERTS_AT_ONCE):
                some = firings[start : start + ALERTS_AT_ONCE]
                rows += (encoded := self._encode(some))
                size += sum(len(value) for _, _, value in encoded)
                statuses.update(firing.status for firing in some)
                if size >= TRANSACTION_BYTES or len(rows) >= self._context.settings.job.max_matches_at_once:
                    self._commit(rows, replace(before, offset=offset, delivered=count + start + len(some)))
                    size, rows = 0, []
            count += len(firings)
        self._round.close()
        self._round, self._removed = MessageSpool(self._context.folder), set()
        if not is_replay:
            if statuses or time.monotonic() > self._committed_at + IDLE_COMMIT_SECONDS:
                self._commit(rows, replace(before, offset=offset + 1, delivered=0))
            delay = 0.0 if marker is None else time.time() - marker.now / 1e6
            self._context.instruments.round(statuses, state.suppressed - suppressed, state.evicted - evicted, delay)

    def _encode(self, firings: list[Firing]) -> list[Row]:
        while True:
            try:
                return list(alert_rows(firings, self._context.encoding, self._context.settings.job.emit))
            except RegistryUnavailable as error:
                self._context.say(f"retrying alerts in {REGISTRY_PAUSE_SECONDS:g} s: {error}")
                self._check_stop(REGISTRY_PAUSE_SECONDS)
                gc.collect()  # the round has paused the collector for all threads, and an outage can be long

    def _commit(self, rows: list[Row], position: Position) -> None:
        committed = self._output.commit(rows, position, self._context.progress.indexed.get(0, 0))
        self._position, self._committed_at = position, time.monotonic()
        self._context.instruments.transaction(committed)

    def _write_snapshot(self, start: int) -> None:
        """Step 4. A snapshot that is interrupted is named by no position, so it is ignored."""
        token = uuid.uuid4().hex
        for row in snapshot_rows(self.state, token):
            self._check_stop()
            self._output.producer.commit_rows([row])
            failpoints.reach("alerts.snapshot")
        # A position that is ahead by one can be inside the next round, and must not go back.
        reached = (
            self._position if self._position.offset >= start else replace(self._position, offset=start, delivered=0)
        )
        self._commit([], replace(reached, start=start, snapshot=token))
        self._log_bytes = 0
        try:
            delete_records(self._context.settings, start)
        except TocsinError as error:
            if self._can_delete:
                self._context.say(f"warning: {error}")
            self._can_delete = False

    def _check_stop(self, seconds: float = 0.0) -> None:
        if self.stopping.wait(seconds):
            raise Stopping
