"""Turns the events that alert policies need into rows for the alert log."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import chain, groupby

import msgspec
import numpy as np
import pyarrow as pa

from tocsin.index.alerts.messages import AlertEvent
from tocsin.index.columns.byte_rows import ByteRows
from tocsin.stream.counts.tally import MatchTally
from tocsin.stream.encoding.alert_log import EVENTS_PREFIX
from tocsin.stream.workers import rows
from tocsin.stream.workers.match_task import MatchedBlock, MatchTask
from tocsin.stream.workers.notifications import event_payloads
from tocsin.stream.workers.rows import Kind

MAX_AHEAD = 300_000_000
"""A timestamp that is more microseconds ahead than this is replaced, or it could silence a key for a long time."""

MESSAGE_BYTES = 250_000
"""The stage holds one decoded message of every partition while it merges them."""

_encode = msgspec.msgpack.Encoder().encode


def complete_events(task: MatchTask, matched: MatchedBlock, events: dict[int, AlertEvent]) -> list[AlertEvent]:
    """Add what notifications cite to the events of a block, which are given by row, and settle their times."""
    assert matched.batch is not None
    chosen, now = np.array(list(events), np.int32), time.time_ns() // 1000
    records = matched.batch.select(["partition", "offset", "key"]).take(chosen)
    payloads = ([None] * len(events) if column is None else column for column in event_payloads(task, matched, chosen))
    columns = zip(events.values(), *(column.to_pylist() for column in records.columns), *payloads, strict=True)
    for event, partition, offset, key, body, headers in columns:
        event.origin, event.body, event.headers = (task.topic, partition, offset, key), body, headers
        if event.timestamp is None or event.timestamp > now + MAX_AHEAD:
            event.time = now
    return list(events.values())


def log_rows(events: Sequence[AlertEvent], counts: rows.Counts, tally: MatchTally) -> Iterator[pa.RecordBatch]:
    """Yield the messages of some events, and count their matches."""
    matches = Counter(chain.from_iterable(group.ids for event in events for group in event.groups))
    if matches:
        counts.matches += matches.total()
        tally.add(ByteRows.of(list(matches)), np.fromiter(matches.values(), np.int64, len(matches)))
    for (topic, partition), own in groupby(events, lambda event: event.origin[:2]):
        key = b"%b%b:%d" % (EVENTS_PREFIX, topic.encode(), partition)
        for message in _pack(map(_encode, own)):
            yield rows.record_batch(Kind.ALERT_LOG, [key], [message])


def _pack(events: Iterator[bytes]) -> Iterator[bytes]:
    held, size = [], 0
    for event in events:
        held.append(msgspec.Raw(event))
        size += len(event)
        if size >= MESSAGE_BYTES:
            yield _encode(held)
            held, size = [], 0
    if held:
        yield _encode(held)
