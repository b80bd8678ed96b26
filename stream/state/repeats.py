"""Applies `tocsin.schemas.codecs.repeats` to the records that indexing tasks have rejected.

Only the driver knows the accepted versions. So a task reports a rejected record twice: as a dead letter, and as a
write. If the write is a repeat, it takes effect and its dead letter is dropped.
"""

from collections.abc import Callable, Collection, Iterator, Sequence

import msgspec
import pyarrow as pa

from tocsin.index.segments.digests import digests_of
from tocsin.index.updates.writer import IndexWriter
from tocsin.schemas.codecs.json_codec import encode_subscription
from tocsin.schemas.codecs.repeats import read_repeat
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.records import DeadLetter, Subscription
from tocsin.stream.records.decoding import guard_decoder
from tocsin.stream.records.entries import Entry
from tocsin.stream.state.entry_reader import EntryReader, RecordGone, Unsupported
from tocsin.stream.tasks import rows, spool
from tocsin.stream.tasks.rows import Kind
from tocsin.stream.tasks.transaction_parts import rows_of
from tocsin.stream.workers.changes import Position

FindRepeat = Callable[[str, Entry, Entry], Entry | None]
"""Takes an id, its live entry and a rejected write. Returns the write in its accepted form, if it is a repeat."""

_decode_letter = msgspec.msgpack.Decoder(DeadLetter).decode
_read_repeat = guard_decoder(read_repeat)


def find_repeat(reader: EntryReader, writer: IndexWriter, id_: str, live: Entry, write: Entry) -> Entry | None:
    """Do what `FindRepeat` describes."""
    try:
        repeat = _read_repeat(_read_accepted(reader, writer, id_, live), write.record or b"")
    except Unsupported, ValidationError:
        return None
    if repeat is None:
        return None
    (digest,) = digests_of([repeat])
    return msgspec.structs.replace(write, record=encode_subscription(repeat), digest=digest)


def _read_accepted(reader: EntryReader, writer: IndexWriter, id_: str, live: Entry) -> Subscription | None:
    try:
        return reader.read(id_, live)
    except RecordGone:
        return next(iter(writer.subscriptions([id_])), None)


def drop_letters(
    results: Sequence[pa.RecordBatch], repeats: Collection[Position], plan: spool.SpoolPlan
) -> Sequence[pa.RecordBatch]:
    """Return the rows to commit: all, or if there are repeats, the other records' dead letters and the counts."""
    if not repeats:
        return results
    counts = rows.total_counts(results)

    def others() -> Iterator[pa.RecordBatch]:
        for batch in spool.expand(iter(results)):
            letters = batch.filter(batch.column(0).to_numpy() == Kind.DEAD_LETTER)
            decoded = (_decode_letter(value) for _, _, value in rows_of(letters))
            is_kept = [(letter.partition, letter.offset) not in repeats for letter in decoded]
            counts.dead_letters -= is_kept.count(False)
            if any(is_kept):
                yield letters.filter(is_kept)

    kept = list(spool.spill(plan, others()))
    return [*kept, rows.struct_row(Kind.COUNTS, counts)]
