"""Finds the latest records of several partitions, however unevenly the records are spread over them."""

import heapq
import math
from collections import Counter
from collections.abc import Callable, Iterable
from typing import NamedTuple

from confluent_kafka import Message

from tocsin.stream.kafka.clients import PartitionKey

OVERLAP = 4
"""A partition is read back until this many successive records are too old, because a single one may just be late."""

Ranges = dict[PartitionKey, range]
"""A range of offsets for each partition."""


class LatestRecords(NamedTuple):
    """The last records of each partition, and the timestamps that won them their places, newest first.

    ``is_all`` says that the partitions have no other records.
    """

    records: list[Message]
    timestamps: list[int]
    is_all: bool


def read_latest(
    read: Callable[[Ranges], Iterable[Message]], retained: Ranges, size: int, horizon: float = math.inf
) -> LatestRecords:
    """Return ``size`` records if there are as many. ``read`` yields those in some ranges, in the order of offsets.

    Each partition gets as many places as it has timestamps among the ``size`` highest. It fills them with its last
    records, so that a late event leaves no gap. A timestamp beyond the ``horizon`` is wrong, and counts as none.
    """
    unread = dict(retained)
    found: dict[PartitionKey, list[Message]] = {key: [] for key in retained}
    ranking: list[tuple[int, int, PartitionKey]] = []
    # The number of places that the unread records of a partition could still take. Every round shortens the unread
    # range of each partition in here, and a partition leaves when that is empty.
    room = {key: size for key in retained if retained[key]}
    while room:
        ranges: Ranges = {}
        for key, places in room.items():
            # Growing by half crosses a stretch without records, such as an aborted transaction, in few rounds.
            step = max(places // len(room), (len(retained[key]) - len(unread[key])) // 2) + OVERLAP
            ranges[key] = unread[key][-step:]
            unread[key] = unread[key][:-step]
        older: dict[PartitionKey, list[Message]] = {key: [] for key in ranges}
        for record in read(ranges):
            older[partition_of(record)].append(record)
        found |= {key: records + found[key] for key, records in older.items()}
        ranking = heapq.nlargest(size, _entries(found, horizon))
        # No partition needs more than all places, even if its timestamps rise towards its beginning.
        lengths = {key: len(own) for key, own in found.items() if unread[key] and len(own) < size + OVERLAP}
        room = _find_room(ranking, lengths, size)
    counts = Counter(key for _, _, key in ranking)
    records = [record for key, count in counts.items() for record in found[key][-count:]]
    is_all = not any(unread.values()) and len(records) == sum(map(len, found.values()))
    return LatestRecords(records, [timestamp for timestamp, _, _ in ranking], is_all)


def partition_of(record: Message) -> PartitionKey:
    """Return a record's topic and partition."""
    return record.topic() or "", record.partition() or 0


def _entries(found: dict[PartitionKey, list[Message]], horizon: float) -> Iterable[tuple[int, int, PartitionKey]]:
    """Yield each record's timestamp, index from the end and partition. So partitions take turns at equal times."""
    for key, records in found.items():
        for index, record in enumerate(records, -len(records)):
            timestamp = record.timestamp()[1]
            yield timestamp if timestamp <= horizon else -1, index, key


def _find_room(
    ranking: list[tuple[int, int, PartitionKey]], lengths: dict[PartitionKey, int], size: int
) -> dict[PartitionKey, int]:
    """Return the partitions to read further back, each with the number of places below its first records.

    ``lengths`` has the number of records that were read from each partition that has more.
    """
    room = {key: size - len(ranking) for key, length in lengths.items() if length < OVERLAP}
    for rank, (_, index, key) in enumerate(ranking, 1):
        if key in lengths and lengths[key] + index < OVERLAP:
            room[key] = size - rank
    return room
