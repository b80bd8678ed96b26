"""Segments: immutable, self-contained files that hold an engine's arrays and the stored subscriptions."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

import msgspec
import numpy as np
import numpy.typing as npt

from tocsin.index.contract.engine import Engine, EstimatingEngine, Parts
from tocsin.index.observed.statistics import EventStatistics, decode, encode
from tocsin.index.segments.record_metadata import metadata_note
from tocsin.index.segments.stored_subscriptions import (
    NO_LABELS,
    Body,
    MatchFields,
    RawBody,
    StoredSubscriptions,
    read_rows,
    to_arrays,
)
from tocsin.index.storage import files
from tocsin.index.storage.array_file import VERIFY_ALL, ArrayFile, open_arrays, pack_arrays, write_arrays
from tocsin.index.storage.directory import AnyPath, IndexDirectory
from tocsin.index.storage.files import DamagedFile
from tocsin.schemas.functions.words import REVISION
from tocsin.schemas.records import Subscription

__all__ = [
    "KIND",
    "NO_LABELS",
    "SHARD",
    "STATISTICS",
    "STATISTICS_FROM",
    "VERIFY_LIMIT",
    "WORD_RULES",
    "Body",
    "MatchFields",
    "RawBody",
    "Segment",
    "SegmentInfo",
    "StoredSubscriptions",
    "split_by_policy",
    "write_rows",
    "write_segment",
]

KIND = "segment"

VERIFY_LIMIT = 2**20
"""Files up to this many bytes are cheap to verify, so their array checksums are always checked on opening."""


class SegmentInfo(msgspec.Struct, frozen=True, omit_defaults=True):
    """The identity of a segment file, as recorded in a manifest.

    ``checksum`` covers the whole file. ``word_rules`` is the `tocsin.schemas.functions.words.REVISION` that split the
    segment's keywords, and that splits the texts of events for this segment. ``alerts`` is set if its subscriptions
    have alert policies. Either all of them do or none, because those that do are matched without top-k.
    """

    name: str
    bytes: int
    count: int
    checksum: int
    shard: int = 0
    word_rules: int = 1
    alerts: bool = False

    @property
    def outdated(self) -> bool:
        """Whether the segment was built with earlier word rules, and is due to be rebuilt."""
        return self.word_rules < REVISION


STATISTICS = "statistics/data"
"""Name of the array that holds the `EventStatistics` used to build the segment."""

STATISTICS_FROM = 10_000
"""Segments with fewer subscriptions do not store their statistics, which can take a few hundred kilobytes."""

SHARD = "shard"
"""The file note that holds the shard number. It is omitted for shard 0."""

WORD_RULES = "word_rules"
"""The file note that holds `SegmentInfo.word_rules`. Files of formats 1 to 5 do not have it."""


@dataclass(frozen=True, eq=False)
class Segment:
    """An open segment file. All of its arrays are read-only views of one memory map.

    Attributes
    ----------
    info
        Name, length, subscription count, checksum and shard.
    engine
        Name of the engine that built ``parts``.
    rows
        The stored fields of the subscriptions.
    parts
        The engine's arrays.
    file
        The underlying file.
    """

    info: SegmentInfo
    engine: str
    rows: StoredSubscriptions
    parts: Parts
    file: ArrayFile

    @property
    def statistics(self) -> EventStatistics | None:
        """The event statistics that the segment was built with, or None if they were not stored."""
        data = self.file.arrays.get(STATISTICS)
        return None if data is None else decode(data.tobytes())

    @classmethod
    def open(cls, directory: AnyPath | IndexDirectory, name: str, whole: bool = False) -> Segment:
        """Memory-map a segment. Array checksums are verified if ``whole`` is set or the file is small.

        Raises
        ------
        DamagedFile
            The file is missing, truncated or corrupt. Corrupt arrays in a large file are detected only with ``whole``.
        """
        return cls._from_file(
            name, open_arrays(IndexDirectory.of(directory).segment(name), KIND, VERIFY_ALL if whole else VERIFY_LIMIT)
        )

    @classmethod
    def build(cls, engine: Engine, subscriptions: Iterable[Subscription]) -> Segment:
        """Build a segment in memory from at least one subscription; the ids must be distinct."""
        ordered = sorted(subscriptions, key=lambda s: s.id)
        arrays = _build_arrays(engine, ordered, StoredSubscriptions.of(ordered), None)
        return cls._from_file(files.unique_name(), pack_arrays(KIND, _notes(engine, 0), arrays))

    @classmethod
    def _from_file(cls, name: str, file: ArrayFile) -> Segment:
        rows = read_rows(file)
        parts = {n.removeprefix("engine/"): array for n, array in file.arrays.items() if n.startswith("engine/")}
        shard, word_rules = int(file.notes.get(SHARD, 0)), int(file.notes.get(WORD_RULES, 1))
        info = SegmentInfo(name, file.bytes, len(rows), file.checksum, shard, word_rules, rows.policies is not None)
        return cls(info, file.notes["engine"], rows, parts, file)

    def expect(self, wanted: SegmentInfo) -> None:
        """Raise `DamagedFile` unless this is exactly the file that the manifest describes."""
        if self.info != wanted:
            raise DamagedFile(self.file.path, str(self.info), str(wanted))


def split_by_policy(subscriptions: Sequence[Subscription]) -> list[list[Subscription]]:
    """Return the subscriptions without alert policies and those with them, leaving out an empty group."""
    groups = [s for s in subscriptions if s.alert is None], [s for s in subscriptions if s.alert is not None]
    return [group for group in groups if group]


def write_segment(
    directory: AnyPath | IndexDirectory, engine: Engine, subscriptions: Sequence[Subscription], shard: int = 0
) -> SegmentInfo:
    """Build a segment and write its file. Readers do not see it until a manifest lists it.

    Parameters
    ----------
    directory
        The index directory, which is created if necessary.
    engine
        The engine that builds the segment's arrays.
    subscriptions
        At least one subscription, with distinct ids, in any order. Either all have alert policies or none.
    shard
        The shard that all of the ids belong to.

    Raises
    ------
    tocsin.schemas.errors.ValidationError
        The engine does not support one of the subscriptions.
    """
    ordered = sorted(subscriptions, key=lambda s: s.id)
    return write_rows(directory, engine, ordered, StoredSubscriptions.of(ordered), shard=shard)


def write_rows(
    directory: AnyPath | IndexDirectory,
    engine: Engine,
    subscriptions: Sequence[Subscription],
    rows: StoredSubscriptions,
    statistics: EventStatistics | None = None,
    shard: int = 0,
) -> SegmentInfo:
    """Write a segment from subscriptions and their already encoded columns, both sorted by distinct id.

    ``statistics`` are passed to an engine that uses them, and stored in segments of at least `STATISTICS_FROM` rows.
    """
    if not len(rows) or not rows.ids.ascending():
        raise ValueError("a segment needs at least one subscription and distinct ids")
    layout = IndexDirectory.of(directory)
    layout.create()
    name = files.unique_name()
    arrays = _build_arrays(engine, subscriptions, rows, statistics)
    notes = _notes(engine, shard) | metadata_note(rows.bodies, rows.policies)
    length, checksum = write_arrays(layout.segment(name), KIND, notes, arrays)
    return SegmentInfo(name, length, len(rows), checksum, shard, REVISION, rows.policies is not None)


def _notes(engine: Engine, shard: int) -> dict[str, str]:
    return {"engine": engine.name, WORD_RULES: str(REVISION)} | ({SHARD: str(shard)} if shard else {})


def _build_arrays(
    engine: Engine, subscriptions: Sequence[Subscription], rows: StoredSubscriptions, statistics: EventStatistics | None
) -> dict[str, npt.NDArray[Any]]:
    """Return all arrays of a segment, by name."""
    if statistics is not None and statistics.events and isinstance(engine, EstimatingEngine):
        parts = engine.build(subscriptions, statistics)
    else:
        parts, statistics = engine.build(subscriptions), None
    arrays = {f"engine/{part}": array for part, array in parts.items()}
    if statistics is not None and len(rows) >= STATISTICS_FROM:
        arrays[STATISTICS] = np.frombuffer(encode(statistics), np.uint8)
    return arrays | to_arrays(rows)
