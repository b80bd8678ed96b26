"""Compresses ordinary entries into blocks of columns, and reads single entries from them."""

from __future__ import annotations

import zlib
from collections.abc import Iterator, Sequence
from functools import cached_property
from operator import attrgetter
from typing import NamedTuple

import msgspec
import numpy as np
import pyarrow as pa

from tocsin.stream.workers.entries import Entry

BLOCK_ENTRIES, BLOCK_BYTES = 256, 2**15
"""The limits of a block, unless one entry is larger. Reading one entry decompresses its whole block."""

SEPARATOR = b"\xff"
"""Separates ids, and records. UTF-8 has no such byte, and lengths would compress less well."""

_SEPARATOR_CODE = SEPARATOR[0]  # finding a number in bytes is much faster than finding bytes
_NUMBERS = ("partition", "offset", "timestamp", "seeded")
_INT64 = np.dtype("<i8")
_codec = pa.Codec("zstd", compression_level=1)

Compressed = tuple[int, bytes]
"""The original length, and a zstd frame."""


class _Columns(msgspec.Struct, frozen=True, array_like=True):
    """A block in MessagePack. ``numbers`` has the differences between neighbours, with their bytes transposed."""

    ids: Compressed
    records: Compressed
    numbers: Compressed
    digests: bytes


_columns_decoder = msgspec.msgpack.Decoder(_Columns)


class DamagedBlock(Exception):
    """A block does not have its checksum."""


class EncodedBlock(NamedTuple):
    """The ids of a block, and its bytes, which begin with a CRC-32."""

    ids: list[bytes]
    data: bytes


def are_packable(ids: Sequence[bytes], entries: Sequence[Entry], digests: Sequence[int | None]) -> list[bool]:
    """Return which entries a block can hold: subscriptions with a known digest whose write is their latest record."""
    return [
        (record := entry.record) is not None
        and bool(digest)
        and not entry.omitted
        and entry.read == {entry.partition: entry.offset}
        and _SEPARATOR_CODE not in record
        and _SEPARATOR_CODE not in id_
        for id_, entry, digest in zip(ids, entries, digests, strict=True)
    ]


def encode_blocks(
    ids: Sequence[bytes], entries: Sequence[Entry], digests: Sequence[int | None]
) -> Iterator[EncodedBlock]:
    """Yield the blocks of entries that `are_packable`, in the order of the topic, in which a rebuild reads them."""
    count = len(ids)
    numbers = np.array([np.fromiter(map(attrgetter(name), entries), _INT64, count) for name in _NUMBERS])
    order = np.lexsort((numbers[1], numbers[0]))
    numbers, sorted_digests = numbers[:, order], np.array(digests, _INT64)[order]
    sorted_ids = np.fromiter(ids, object, count)[order].tolist()
    records = np.fromiter(map(attrgetter("record"), entries), object, count)[order].tolist()
    sizes = np.fromiter(map(len, sorted_ids), np.int64, count) + np.fromiter(map(len, records), np.int64, count)
    filled, start = np.append(0, sizes.cumsum()), 0
    while start < count:
        fitting = int(filled.searchsorted(filled[start] + BLOCK_BYTES, "right")) - 1
        part = slice(start, min(max(fitting, start + 1), start + BLOCK_ENTRIES))
        steps = numbers[:, part].copy()
        steps[:, 1:] -= numbers[:, part][:, :-1]
        transposed = steps.view(np.uint8).reshape(len(_NUMBERS), -1, _INT64.itemsize).swapaxes(1, 2)
        texts = SEPARATOR.join(sorted_ids[part]), SEPARATOR.join(records[part]), transposed.tobytes()
        data = msgspec.msgpack.encode([*map(_compress, texts), sorted_digests[part].tobytes()])
        yield EncodedBlock(sorted_ids[part], _checksum(data) + data)
        start = part.stop


class Block:
    """A block that decompresses each column on first use. A *slot* is an entry's place in it."""

    def __init__(self, data: bytes) -> None:
        if _checksum(data[4:]) != data[:4]:
            raise DamagedBlock("a block of entries is damaged")
        self._columns = _columns_decoder.decode(data[4:])

    @cached_property
    def ids(self) -> list[bytes]:
        """The id in each slot."""
        return _decompress(self._columns.ids).split(SEPARATOR)

    @cached_property
    def digests(self) -> list[int]:
        """The digest in each slot."""
        digests: list[int] = np.frombuffer(self._columns.digests, _INT64).tolist()
        return digests

    def entries(self, slots: list[int]) -> list[Entry]:
        """Return the entries in some slots."""
        records = _decompress(self._columns.records).split(SEPARATOR, max(slots, default=0) + 1)
        planes = np.frombuffer(_decompress(self._columns.numbers), np.uint8).reshape(len(_NUMBERS), _INT64.itemsize, -1)
        numbers = planes.swapaxes(1, 2).copy().view(_INT64)[:, :, 0].cumsum(axis=1)[:, slots].tolist()
        digests = np.frombuffer(self._columns.digests, _INT64)[slots].tolist()
        return [
            Entry({partition: offset}, partition, offset, timestamp, records[slot], bool(seeded), digest=digest)
            for slot, digest, partition, offset, timestamp, seeded in zip(slots, digests, *numbers, strict=True)
        ]


def _checksum(data: bytes) -> bytes:
    return zlib.crc32(data).to_bytes(4, "little")


def _compress(data: bytes) -> Compressed:
    return len(data), _codec.compress(data, asbytes=True)


def _decompress(compressed: Compressed) -> bytes:
    length, frame = compressed
    return bytes(_codec.decompress(frame, length, asbytes=True))
