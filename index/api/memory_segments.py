"""Builds, merges and deletes from segments that are held in memory."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

import numpy as np

from tocsin.index.columns.byte_rows import ByteRows
from tocsin.index.columns.gc_pause import no_garbage_collection
from tocsin.index.contract.engine import Engine
from tocsin.index.indexing.merge_policy import MERGED_LIMIT
from tocsin.index.search.reader import LiveSegment
from tocsin.index.search.split import open_matcher
from tocsin.index.segments.building import IN_EFFECT, BuildOptions, Warn
from tocsin.index.segments.deletions import NO_DELETIONS, Ordinals, union_ordinals
from tocsin.index.segments.manifest import SegmentEntry
from tocsin.index.segments.segment import Segment, split_by_policy
from tocsin.schemas.records import Subscription


def build_segments(engine: Engine, subscriptions: Sequence[Subscription], options: BuildOptions) -> list[Segment]:
    """Index subscriptions in as few segments as their policies and `MERGED_LIMIT` allow."""
    return [
        Segment.build(engine, group[start : start + MERGED_LIMIT], options)
        for group in split_by_policy(subscriptions)
        for start in range(0, len(group), MERGED_LIMIT)
    ]


def merge_segments(engine: Engine, inputs: Sequence[tuple[Segment, Ordinals]], warn: Warn) -> list[Segment]:
    """Index the subscriptions of several segments together, without their deleted ordinals."""
    with no_garbage_collection():
        kept = [subscription for segment, deleted in inputs for subscription in decode_live(segment, deleted)]
    suspects = {id_ for segment, deleted in inputs for id_ in segment.direct(deleted)}
    return build_segments(engine, kept, replace(IN_EFFECT, suspects=suspects, warn=warn))


def decode_live(segment: Segment, deleted: Ordinals) -> list[Subscription]:
    """Return the subscriptions of a segment that are not deleted."""
    ordinals = np.delete(np.arange(segment.info.count), deleted)
    return segment.rows.take(ordinals).subscriptions() if len(ordinals) else []


def open_segments(engine: Engine, segments: Iterable[Segment]) -> list[LiveSegment]:
    """Open new segments for matching."""
    return [LiveSegment(SegmentEntry(new.info), new, open_matcher(engine, new), NO_DELETIONS) for new in segments]


def delete_ids(live: LiveSegment, ids: ByteRows) -> LiveSegment:
    """Return the segment with those of the ids that it contains marked as deleted."""
    ordinals = live.segment.rows.ids.find(ids)
    found = ordinals[ordinals >= 0]
    deleted = union_ordinals(live.dead, found) if len(found) else live.dead
    if deleted is live.dead:
        return live
    return replace(live, entry=SegmentEntry(live.entry.segment, None, len(deleted)), dead=deleted)
