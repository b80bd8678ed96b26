"""Matches a block against the subscriptions that have policies, and describes its events for the alert state."""

from __future__ import annotations

from collections import defaultdict

import numpy as np
import numpy.typing as npt

from tocsin.index.alerts.keys import BlockKeys
from tocsin.index.alerts.messages import AlertEvent, MatchGroup
from tocsin.index.contract.engine import TooManyMatches
from tocsin.index.events.event_block import NO_TIME, EventBlock
from tocsin.index.search.reader import MergedMatches, Snapshot
from tocsin.index.segments.key_shapes import KeyShape

MAX_KEY_BYTES = 32_000_000
"""A block with more bytes of keys than this counts as having too many matches."""


def match_policies(snapshot: Snapshot, block: EventBlock, most: int | None = None) -> dict[int, AlertEvent]:
    """Match a block without top-k, and return the events that the alert state needs by row, ascending.

    Every segment of the snapshot must hold subscriptions with policies.

    Raises
    ------
    TooManyMatches
        The block has more than one event, and more than ``most`` matches or observed keys.
    """
    block = block.without_top()
    found, keys = snapshot.match(block, most), BlockKeys(block)
    is_bounded = most is not None and block.size > 1
    shapes, shape_of_match = _shapes(snapshot, found)
    groups: dict[int, list[MatchGroup]] = defaultdict(list)
    observed: dict[int, list[bytes]] = defaultdict(list)

    order = np.lexsort((shape_of_match, found.event))
    ordered, shape_of_match = found.take(order), shape_of_match[order]
    ids, scores = snapshot.ids(ordered), ordered.score.tolist()
    starts = np.flatnonzero(np.diff(ordered.event, prepend=-1) | np.diff(shape_of_match, prepend=-1))
    bounds = [*starts.tolist(), len(ids)]
    complete = {shape.per: keys.complete(shape.per) for shape in shapes if shape.on_change and keys.has(shape.per)}
    for number, (row, code) in enumerate(
        zip(ordered.event[starts].tolist(), shape_of_match[starts].tolist(), strict=True)
    ):
        (per, distinct, _, _, on_change, *_), start, stop = shapes[code], bounds[number], bounds[number + 1]
        values = keys.digests(distinct, row) if distinct else b""
        if (values or not distinct) and (not on_change or (per in complete and complete[per][row])):
            groups[row].append(MatchGroup(keys.key(per, row), ids[start:stop], scores[start:stop], values))
        if is_bounded and keys.size > MAX_KEY_BYTES:
            raise TooManyMatches

    if most is not None and is_bounded and sum(int(rows.sum()) for rows in complete.values()) > most:
        raise TooManyMatches
    for per, rows in complete.items():
        for row in np.flatnonzero(rows).tolist():
            observed[row].append(keys.key(per, row))
            if is_bounded and keys.size > MAX_KEY_BYTES:
                raise TooManyMatches

    times = block.time.tolist()
    return {
        row: AlertEvent(times[row], None if times[row] == NO_TIME else times[row], groups[row], observed[row])
        for row in sorted(groups.keys() | observed.keys())
    }


def _shapes(snapshot: Snapshot, found: MergedMatches) -> tuple[list[KeyShape], npt.NDArray[np.int32]]:
    """Return the distinct shapes of a snapshot, and the index of each match's shape among them."""
    numbers: dict[KeyShape, int] = {}
    shape_of_match = np.zeros(len(found.event), np.int32)
    for place, live in enumerate(snapshot.segments):
        shapes, codes = live.segment.rows.key_shapes
        renumbered = np.array([numbers.setdefault(shape, len(numbers)) for shape in shapes], np.int32)
        own = np.flatnonzero(found.segment == place)
        shape_of_match[own] = renumbered[codes[found.subscription[own]]]
    return list(numbers), shape_of_match
