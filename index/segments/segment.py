"""Segments: immutable, self-contained files that hold an engine's arrays and the stored subscriptions."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache, cached_property
from typing import Any, Literal, NamedTuple

import msgspec
import numpy as np
import numpy.typing as npt

from tocsin.index.columns.byte_rows import ByteRows
from tocsin.index.contract.engine import Engine, EstimatingEngine, Parts
from tocsin.index.observed.statistics import EventStatistics, decode, encode
from tocsin.index.segments.key_shapes import KeyShapes
from tocsin.index.segments.record_metadata import metadata_note
from tocsin.index.segments.shared_leaves import SharedLeaves
from tocsin.index.segments.stored_expression import MAX_SHALLOW_BYTES, StoredExpression, from_stored, to_stored
from tocsin.index.storage import files
from tocsin.index.storage.array_file import VERIFY_ALL, ArrayFile, open_arrays, pack_arrays, write_arrays
from tocsin.index.storage.directory import AnyPath, IndexDirectory
from tocsin.index.storage.files import DamagedFile
from tocsin.index.storage.packed_rows import PackedRows
from tocsin.schemas.alerts import decode_policy, encode_policy
from tocsin.schemas.functions.words import REVISION
from tocsin.schemas.records import Subscription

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


class Body(msgspec.Struct, frozen=True, array_like=True):
    """The stored form of a subscription, encoded as an array. The other fields have their own columns."""

    expression: StoredExpression
    priority: float
    mode: Literal["all", "relaxed", "threshold"]
    threshold: float | None
    not_before: int | None
    not_after: int | None


class RawBody(msgspec.Struct, frozen=True, array_like=True):
    """A `Body` whose expression is not decoded."""

    expression: msgspec.Raw
    priority: float
    mode: Literal["all", "relaxed", "threshold"]
    threshold: float | None
    not_before: int | None
    not_after: int | None


_encoder = msgspec.msgpack.Encoder()
_body_decoder = msgspec.msgpack.Decoder(Body)
_raw_body_decoder = msgspec.msgpack.Decoder(RawBody)
_labels_encoder = msgspec.json.Encoder()
_labels_decoder = msgspec.json.Decoder(dict[str, str])

STATISTICS = "statistics/data"
"""Name of the array that holds the `EventStatistics` used to build the segment."""

STATISTICS_FROM = 10_000
"""Segments with fewer subscriptions do not store their statistics, which can take a few hundred kilobytes."""

SHARD = "shard"
"""The file note that holds the shard number. It is omitted for shard 0."""

WORD_RULES = "word_rules"
"""The file note that holds `SegmentInfo.word_rules`. Files of formats 1 to 5 do not have it."""

NO_LABELS = b"{}"
"""Empty labels as JSON. The labels column stores an empty row instead."""


class MatchFields(NamedTuple):
    """The columns of `StoredSubscriptions` that notifications need, for some subscriptions in any order."""

    ids: ByteRows
    labels: ByteRows
    topics: ByteRows | None


@dataclass(frozen=True, eq=False)
class StoredSubscriptions:
    """The stored fields of subscriptions, as columns indexed by ordinal.

    Attributes
    ----------
    ids
        UTF-8, strictly ascending.
    bodies
        `Body` as MessagePack, block-compressed except in files of format 1.
    labels
        JSON objects, ready to be copied into notifications, or empty rows. They are not compressed, because every
        match reads them.
    topics
        The output topics' names, or empty rows. None stands for a column of empty rows.
    policies
        The alert policies as canonical JSON, or None if no subscription has one.
    """

    ids: ByteRows
    bodies: PackedRows | ByteRows
    labels: ByteRows
    topics: ByteRows | None = None
    policies: ByteRows | None = None

    @classmethod
    def of(cls, subscriptions: Sequence[Subscription]) -> StoredSubscriptions:
        """Encode subscriptions as columns."""
        has_topics = any(s.topic for s in subscriptions)
        policies = [s.alert for s in subscriptions if s.alert is not None]
        if 0 < len(policies) < len(subscriptions):
            raise ValueError("subscriptions with alert policies need segments of their own; see split_by_policy")
        return cls(
            ByteRows.of([s.id.encode() for s in subscriptions]),
            PackedRows.of([_encode_body(s) for s in subscriptions]),
            ByteRows.of([_labels_encoder.encode(s.labels) if s.labels else b"" for s in subscriptions]),
            ByteRows.of([(s.topic or "").encode() for s in subscriptions]) if has_topics else None,
            ByteRows.of(list(map(cache(encode_policy), policies))) if policies else None,
        )

    @classmethod
    def concatenate(cls, tables: Sequence[StoredSubscriptions]) -> StoredSubscriptions:
        """Concatenate several tables."""
        has_topics = any(t.topics is not None for t in tables)
        policies = [t.policies for t in tables if t.policies is not None]
        if 0 < len(policies) < len(tables):
            raise ValueError("segments with alert policies cannot be merged with others")
        return cls(
            ByteRows.concatenate([t.ids for t in tables]),
            PackedRows.concatenate([t.bodies for t in tables]),
            ByteRows.concatenate([t.labels for t in tables]),
            ByteRows.concatenate([t.topic_rows for t in tables]) if has_topics else None,
            ByteRows.concatenate(policies) if policies else None,
        )

    def __len__(self) -> int:
        return len(self.ids)

    @cached_property
    def topic_rows(self) -> ByteRows:
        """``topics`` as a column in any case."""
        return _empty_rows(len(self)) if self.topics is None else self.topics

    @cached_property
    def policy_rows(self) -> ByteRows:
        """``policies`` as a column in any case."""
        return _empty_rows(len(self)) if self.policies is None else self.policies

    @cached_property
    def key_shapes(self) -> KeyShapes:
        """What the policies read from an event."""
        return KeyShapes.of(ByteRows.of([]) if self.policies is None else self.policies)

    def validity_periods(self) -> Iterator[tuple[int | None, int | None]]:
        """Yield each subscription's ``not_before`` and ``not_after``, without decoding its expression."""
        return ((body.not_before, body.not_after) for body in map(_raw_body_decoder.decode, self.bodies))

    def take(self, ordinals: npt.NDArray[np.integer]) -> StoredSubscriptions:
        """Copy the given rows, in the given order."""
        ids, bodies, labels = self.ids.take(ordinals), self.bodies.take(ordinals), self.labels.take(ordinals)
        optional = (None if column is None else column.take(ordinals) for column in (self.topics, self.policies))
        return StoredSubscriptions(ids, bodies, labels, *optional)

    def subscription(self, ordinal: int) -> Subscription:
        """Decode one subscription."""
        labels = self.labels[ordinal]
        body = msgspec.structs.asdict(_body_decoder.decode(self.bodies[ordinal]))
        return Subscription(
            id=self.ids[ordinal].decode(),
            expression=from_stored(body.pop("expression")),
            labels=_labels_decoder.decode(labels) if labels else {},
            topic=self.topic_rows[ordinal].decode() or None,
            alert=None if self.policies is None else decode_policy(self.policies[ordinal]),
            **body,
        )

    def subscriptions(self) -> list[Subscription]:
        """Decode all subscriptions. Equal leaves share one object."""
        leaves = SharedLeaves()
        decode = _raw_body_decoder.decode
        found: list[Subscription] = []
        topics = [b""] * len(self) if self.topics is None else self.topics
        policies = [None] * len(self) if self.policies is None else map(cache(decode_policy), self.policies)
        for id_, data, labels, topic, policy in zip(self.ids, self.bodies, self.labels, topics, policies, strict=True):
            body = decode(data)
            found.append(
                Subscription(
                    id_.decode(),
                    leaves.expression(bytes(body.expression)),
                    body.priority,
                    body.mode,
                    body.threshold,
                    body.not_before,
                    body.not_after,
                    _labels_decoder.decode(labels) if labels else {},
                    topic.decode() if topic else None,
                    policy,
                )
            )
        return found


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
        rows = _rows(file)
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
    return arrays | _columns(rows)


def _encode_body(s: Subscription) -> bytes:
    """Encode a subscription's body.

    Measuring the depth of every tree would cost as much as encoding it. The depth is therefore measured only if the
    encoding is long or overflows the stack.
    """
    try:
        encoded = _encoder.encode(_body(s, s.expression))
        if len(encoded) <= MAX_SHALLOW_BYTES:
            return encoded
    except RecursionError:
        pass
    return _encoder.encode(_body(s, to_stored(s.expression)))


def _body(s: Subscription, expression: StoredExpression) -> Body:
    return Body(expression, s.priority, s.mode, s.threshold, s.not_before, s.not_after)


def _columns(rows: StoredSubscriptions) -> dict[str, npt.NDArray[Any]]:
    """Return the columns as named arrays for a file. If no subscription has labels, only one label offset is stored."""
    ids, bodies, labels = rows.ids.small(), PackedRows.packed(rows.bodies), rows.labels.small()
    arrays: dict[str, npt.NDArray[Any]] = {
        "ids/data": ids.data,
        "ids/offsets": ids.offsets,
        "bodies/data": bodies.data,
        "bodies/blocks": bodies.blocks,
        "labels/data": labels.data,
        "labels/offsets": labels.offsets if len(labels.data) else labels.offsets[:1],
    }
    if rows.topics is not None and len(rows.topics.data):
        arrays |= {"topics/data": rows.topics.data, "topics/offsets": rows.topics.small().offsets}
    if rows.policies is not None:
        arrays |= {"policies/data": rows.policies.data, "policies/offsets": rows.policies.small().offsets}
    return arrays


def _rows(file: ArrayFile) -> StoredSubscriptions:
    arrays = file.arrays
    ids = ByteRows(arrays["ids/data"], arrays["ids/offsets"])
    bodies: PackedRows | ByteRows
    if "bodies/blocks" in arrays:
        bodies = PackedRows(arrays["bodies/data"], arrays["bodies/blocks"], file.path)
    else:
        bodies = ByteRows(arrays["bodies/data"], arrays["bodies/offsets"])
    offsets = arrays["labels/offsets"]
    labels = ByteRows(arrays["labels/data"], offsets) if len(offsets) > 1 else _empty_rows(len(ids))
    optional = (
        ByteRows(arrays[f"{name}/data"], arrays[f"{name}/offsets"]) if f"{name}/data" in arrays else None
        for name in ("topics", "policies")
    )
    return StoredSubscriptions(ids, bodies, labels, *optional)


def _empty_rows(count: int) -> ByteRows:
    """Return a column of empty rows. Its offsets are never written, so they use no physical memory."""
    return ByteRows(np.zeros(0, np.uint8), np.zeros(count + 1, np.uint32))
