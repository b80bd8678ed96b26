"""Splits a micro-batch's output into parts of one transaction each. Most micro-batches are a single part."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from itertools import islice

import msgspec
import pyarrow as pa

from tocsin.stream.common.arrow_columns import to_list
from tocsin.stream.common.offsets import Offsets, SourceTopics
from tocsin.stream.workers import rows, spool
from tocsin.stream.workers.rows import Kind

Row = tuple[int, bytes | None, bytes]
"""kind, key and value of a row of `tocsin.stream.workers.rows`."""

TOPIC = Kind.TOPIC  # a name of earlier releases

_BOUNDARY = int(Kind.COMMIT_BOUNDARY)  # compared with every row, which is faster without the enum

_offsets_decoder = msgspec.msgpack.Decoder(Offsets)


def topic_row(topics: SourceTopics, topic: str) -> pa.RecordBatch:
    """Return the row that assigns the commit boundaries after it to partitions of ``topic``."""
    return rows.record_batch(Kind.TOPIC, [topic.encode()], [str(topics).encode()])


def rows_of(batch: pa.RecordBatch) -> Iterator[Row]:
    """Iterate over a batch's rows."""
    kinds, keys, values = map(to_list, batch.columns)
    return zip(kinds, keys, values, strict=True)


class TransactionParts:
    """Iterates over the rows one part at a time, repeating a part until it is accepted.

    A part ends at the first commit boundary (`Kind.COMMIT_BOUNDARY`) after its row or time limit. This bounds the size
    of a transaction and keeps all rows of an event in the same one.

    Parameters
    ----------
    batches
        The rows of all tasks, in task order.
    end
        The micro-batch's end offsets.
    most, seconds
        The row limit and time limit of a part.

    Attributes
    ----------
    offsets
        The source offsets to commit with the current part; valid once `rows` is exhausted.
    done
        Whether the last part has been accepted.
    """

    def __init__(self, batches: Sequence[pa.RecordBatch], end: Offsets, most: int, seconds: float) -> None:
        self.offsets: Offsets = {}
        self.done = False
        self._batches = batches
        self._end = end
        self._most = most
        self._seconds = seconds
        self._rest = _rows(batches)
        self._accepted = self._taken = 0
        self._last = False

    def rows(self) -> Iterator[Row]:
        """Yield the rows of the current part from its beginning."""
        if self._taken:
            self._rest = islice(_rows(self._batches), self._accepted, None)
        self._taken, until = 0, time.monotonic() + self._seconds
        self.offsets, self._last = {}, False  # an earlier attempt may have reached the end
        for row in self._rest:
            self._taken += 1
            if row[0] != _BOUNDARY:
                yield row
                continue
            self.offsets |= _offsets_decoder.decode(row[2])
            if self._taken >= self._most or time.monotonic() > until:
                return
        self.offsets, self._last = self._end, True

    def accept(self) -> None:
        """Mark the current part as committed and advance to the next."""
        self._accepted += self._taken
        self._taken = 0
        self.done = self._last


def _rows(batches: Sequence[pa.RecordBatch]) -> Iterator[Row]:
    """Yield the rows, with the offsets of commit boundaries keyed by slot."""
    topic, topics, topic_kind = "", None, int(Kind.TOPIC)
    for batch in spool.expand(iter(batches)):
        for row in rows_of(batch):
            if row[0] == topic_kind:
                topic, topics = (row[1] or b"").decode(), SourceTopics.of(row[2].decode())
            elif topics is not None and row[0] == _BOUNDARY:
                yield row[0], None, msgspec.msgpack.encode(topics.join({topic: _offsets_decoder.decode(row[2])}))
            else:
                yield row
