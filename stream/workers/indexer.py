"""The indexing task: turns a partition's subscription records into one new segment per shard, plus dead letters."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import cast

import msgspec
import pyarrow as pa

from tocsin.index.columns.byte_rows import ByteRows
from tocsin.index.columns.gc_pause import no_garbage_collection
from tocsin.index.contract.engine import Engine, SelectiveEngine
from tocsin.index.engines import engine_named
from tocsin.index.indexing.writer import SegmentInfo, write_segment
from tocsin.index.segments.segment import split_by_policy
from tocsin.index.segments.shards import shard_numbers
from tocsin.schemas.codecs.json_codec import decode_id, encode_subscription
from tocsin.schemas.errors import TocsinError, ValidationError
from tocsin.schemas.functions.texts import set_analyser
from tocsin.schemas.limits import NO_LIMITS
from tocsin.schemas.records import DeadLetter, Subscription
from tocsin.schemas.validation.output_topic import check_topic_permitted
from tocsin.stream.common.arrow_columns import to_list
from tocsin.stream.common.offsets import Offsets
from tocsin.stream.kafka.partitioners import PartitionCheck
from tocsin.stream.workers import pieces, rows, spool
from tocsin.stream.workers.decoding import Decoding, subscription_decoder
from tocsin.stream.workers.entries import ATOMIC_HEADER, Entry, encode_entry, merge, supersedes, write_entry
from tocsin.stream.workers.record_headers import BatchHeaders
from tocsin.stream.workers.rows import Kind


class IndexTask(msgspec.Struct, frozen=True):
    """The parameters of the indexing tasks of one micro-batch.

    A rebuild reads the records below the ``committed`` offsets again. The driver decides whether their dead letters
    are new. Dead letters go through the spool, because a topic can hold very many invalid records. If
    ``alerts_unavailable`` gives a reason, subscriptions with alert policies are rejected with it.
    """

    index: str
    topic: str
    decoding: Decoding
    spool: spool.SpoolPlan
    engine: str = "block"
    analyser: str = "words"
    placing: PartitionCheck = PartitionCheck()
    shards: int = 1
    committed: Offsets = {}
    output_topics: tuple[str, ...] = ()
    alerts_unavailable: str = ""


class IndexedPartition(msgspec.Struct, frozen=True):
    """One task's result for one shard: at most one unpublished segment, and the ids to delete.

    A shard that has subscriptions with and without alert policies has two results.

    ``partition`` orders the segments of a micro-batch, so that a replay publishes them in the same order.
    ``atomic`` tells whether the task read a record with `ATOMIC_HEADER`.
    """

    partition: int
    segment: SegmentInfo | None
    removed: list[str]
    atomic: bool = False


partition_decoder = msgspec.msgpack.Decoder(IndexedPartition)


def index_records(task: IndexTask, batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """Index one partition of a micro-batch, keeping the valid record with the highest offset for each id.

    An invalid record becomes a dead letter and leaves the id's previous version in effect.

    Parameters
    ----------
    task
        The micro-batch's parameters.
    batches
        Columns ``key, value`` (binary), ``partition`` (int32), ``offset`` (int64) and optionally ``millis``
        (int64, the record's timestamp) and ``headers``, in any order.

    Yields
    ------
    pyarrow.RecordBatch
        Rows of `tocsin.stream.workers.rows`: dead letters, one `IndexedPartition` per shard, one `Entry` per id and
        one row of counts; nothing for empty input. On an error, a row that postpones the micro-batch or stops the job.
    """
    set_analyser(task.analyser)
    try:
        with no_garbage_collection():
            yield from _index(task, batches)
    except TocsinError as error:
        yield from rows.error_rows(error, batches)


def write_shards(
    task: IndexTask, partition: int, latest: Mapping[str, Subscription | None]
) -> Iterator[IndexedPartition]:
    """Write each shard's subscriptions to segments. An id that maps to None is to be deleted."""
    engine = engine_named(task.engine)
    for shard, ids in enumerate(_ids_by_shard(latest, task.shards)):
        live = [subscription for id_ in ids if (subscription := latest[id_]) is not None]
        segments = [write_segment(task.index, engine, group, shard) for group in split_by_policy(live)]
        yield IndexedPartition(partition, next(iter(segments), None), [id_ for id_ in ids if latest[id_] is None])
        yield from (IndexedPartition(partition, segment, []) for segment in segments[1:])


def check_engine(engine: Engine, subscription: Subscription) -> Subscription:
    """Return the subscription, or raise `ValidationError` if the engine cannot express it."""
    if hasattr(engine, "check"):  # isinstance on a protocol is too slow to run for each record
        cast(SelectiveEngine, engine).check(subscription)
    return subscription


@dataclass
class _Changes:
    """A task's state: each id's entry, still without its record, and its latest subscription (None for a tombstone)."""

    entries: dict[str, Entry] = field(default_factory=dict)
    latest: dict[str, Subscription | None] = field(default_factory=dict)
    counts: rows.Counts = field(default_factory=rows.Counts)
    partition: int = -1
    atomic: bool = False

    def add(self, id_: str, entry: Entry, subscription: Subscription | None = None) -> None:
        """Add the entry of one record, with its subscription if it is a write."""
        old = self.entries.get(id_)
        if entry.partition >= 0 and (old is None or supersedes(entry, old)):
            self.latest[id_] = subscription
        self.entries[id_] = entry if old is None else merge(old, entry)

    def as_rows(self) -> Iterator[pa.RecordBatch]:
        """Yield the entries with their records, in pieces of bounded size."""
        keys, values, size = list[bytes](), list[bytes](), 0
        for id_, entry in self.entries.items():
            subscription = self.latest.get(id_)
            record = None if subscription is None else encode_subscription(subscription)
            key = id_.encode()
            value = encode_entry(Entry(entry.read, entry.partition, entry.offset, entry.timestamp, record))
            keys.append(key)
            values.append(value)
            size += len(key) + len(value)
            if size >= pieces.BYTES_AT_ONCE:
                yield rows.record_batch(Kind.CHANGE, keys, values)
                keys, values, size = [], [], 0
        if keys:
            yield rows.record_batch(Kind.CHANGE, keys, values)


def _index(task: IndexTask, batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    changes = _Changes()
    yield from spool.spill(task.spool, (row for batch in batches for row in _read_batch(task, batch, changes)))
    if not changes.counts.records:
        return
    for part in write_shards(task, changes.partition, changes.latest):
        yield rows.struct_row(Kind.SEGMENT, msgspec.structs.replace(part, atomic=changes.atomic))
    yield from spool.spill(task.spool, changes.as_rows())
    yield rows.struct_row(Kind.COUNTS, changes.counts)


def _ids_by_shard(ids: Iterable[str], shards: int) -> list[list[str]]:
    """Return each shard's ids, ascending."""
    ordered = sorted(ids)
    if shards == 1:
        return [ordered]
    found: list[list[str]] = [[] for _ in range(shards)]
    numbers = shard_numbers(ByteRows.of([id_.encode() for id_ in ordered]), shards)
    for id_, shard in zip(ordered, numbers.tolist(), strict=True):
        found[shard].append(id_)
    return found


def _read_batch(task: IndexTask, batch: pa.RecordBatch, changes: _Changes) -> Iterator[pa.RecordBatch]:
    """Decode a batch into ``changes`` and yield its dead letters."""
    decode, engine = subscription_decoder(task.decoding.of_topic(task.topic)), engine_named(task.engine)
    letters, reread = list[DeadLetter](), list[DeadLetter]()
    columns = [to_list(batch.column(name)) for name in ("key", "value", "partition", "offset")]
    timestamps = batch.column("millis").to_pylist() if "millis" in batch.column_names else [-1] * batch.num_rows
    for key, value, partition, offset, timestamp in zip(*columns, timestamps, strict=True):
        id_ = None
        try:
            # The id of a rejected record is still needed: it may have been accepted under a higher limit.
            id_ = decode_id(key, NO_LIMITS)
            if value is not None and len(key) > task.decoding.limits.key_bytes:
                decode_id(key, task.decoding.limits)
            task.placing.check(key, partition)
            subscription = None if value is None else check_engine(engine, decode(id_, value))
            check_topic_permitted(subscription, task.output_topics)
            if task.alerts_unavailable and subscription is not None and subscription.alert is not None:
                raise ValidationError("alert.unavailable", task.alerts_unavailable, "$.alert")
        except ValidationError as error:
            letter = DeadLetter(key, value, error.code, str(error), task.topic, partition, offset)
            if offset >= task.committed.get(partition, 0):
                letters.append(letter)
            elif id_ is not None:
                reread.append(letter)
            if id_ is not None:
                changes.add(id_, Entry({partition: offset}))
        else:
            changes.add(id_, write_entry(partition, offset, timestamp), subscription)
    changes.counts.records += batch.num_rows
    changes.counts.dead_letters += len(letters)
    changes.atomic = changes.atomic or bool(BatchHeaders(batch).values_of(ATOMIC_HEADER))
    changes.partition = max(changes.partition, *columns[2], -1)
    if letters:
        yield rows.dead_letter_rows(letters)
    if reread:
        values = [msgspec.msgpack.encode(letter) for letter in reread]
        yield rows.record_batch(Kind.REREAD_DEAD_LETTER, [letter.key for letter in reread], values)
