"""The rows with which an indexing task reports the records that it has rejected."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import msgspec
import pyarrow as pa

from tocsin.schemas.codecs.registry.framing import PREFIX_BYTES, has_prefix
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.limits import NO_LIMITS
from tocsin.schemas.records import DeadLetter
from tocsin.stream.base.common.offsets import Offsets
from tocsin.stream.records.decoding import Decoding, avro_subscription_decoder, guard_decoder
from tocsin.stream.records.entries import Entry, encode_entry
from tocsin.stream.tasks import rows
from tocsin.stream.tasks.rows import Kind


class RejectedWrite(NamedTuple):
    """A rejected record in the right partition, and the entry that it would have as a write."""

    key: bytes
    value: bytes
    entry: Entry


def letter_rows(letters: Sequence[DeadLetter], committed: Offsets, counts: rows.Counts) -> Iterator[pa.RecordBatch]:
    """Yield and count the dead letters of new records, and yield the others for the driver to decide."""
    new, reread = list[DeadLetter](), list[DeadLetter]()
    for letter in letters:
        (new if letter.offset >= committed.get(letter.partition, 0) else reread).append(letter)
    counts.dead_letters += len(new)
    if new:
        yield rows.dead_letter_rows(new)
    if reread:
        values = [msgspec.msgpack.encode(letter) for letter in reread]
        yield rows.record_batch(Kind.REREAD_DEAD_LETTER, [letter.key for letter in reread], values)


def write_rows(writes: Sequence[RejectedWrite], decoding: Decoding) -> Iterator[pa.RecordBatch]:
    """Yield the writes for `tocsin.stream.state.repeats`. They are JSON, so that the driver needs no registry."""
    if writes:
        entries = (msgspec.structs.replace(one.entry, record=_as_json(one.value, decoding)) for one in writes)
        yield rows.record_batch(Kind.REJECTED_WRITE, [one.key for one in writes], list(map(encode_entry, entries)))


def _as_json(value: bytes, decoding: Decoding) -> bytes:
    if decoding.format == "json":
        return value[PREFIX_BYTES:] if has_prefix(value) else value
    try:
        return guard_decoder(avro_subscription_decoder(decoding).as_json)(value, NO_LIMITS)
    except ValidationError:
        return b""
