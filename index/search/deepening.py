"""Matches events that limit the matches per group or rotate ties, on top of any engine's plain top-k.

1. Find more matches than the event's k, in the default order. The engine prunes as usual.
2. Apply the event's ranking to these candidates (`tocsin.index.search.selection`).
3. The event is settled if it has no further matches, or if it has k and no further match can precede the k-th.
4. Repeat with more candidates for the other events. The k-th score, if there is one, is the minimum competitive score.

The number of candidates grows until it covers all matches, so every event is settled after a few rounds.
"""

from __future__ import annotations

from collections.abc import Callable

import numpy as np

from tocsin.index.columns.byte_rows import Int64s
from tocsin.index.columns.terms import Int32s
from tocsin.index.contract.engine import TooManyMatches
from tocsin.index.events.event_block import EventBlock
from tocsin.index.search.merged_matches import MergedMatches
from tocsin.index.search.segment_columns import SegmentColumns
from tocsin.index.search.selection import Rules, first_depths, select

MAX_CANDIDATES = 1_000_000
"""Events that have more candidates together are matched in parts."""

PlainSearch = Callable[[EventBlock, int | None, Int64s | None], MergedMatches]
"""Takes a block, a limit on its matches and its minimum competitive scores, and returns each event's top k."""


def match_ranked(
    search: PlainSearch, ids: SegmentColumns, labels: SegmentColumns, block: EventBlock, most: int | None
) -> MergedMatches:
    """Return the results of a block with rankings; raises like `tocsin.index.search.reader.Snapshot.match`."""
    rules = Rules.of(block.rankings)
    pending: list[tuple[Int64s, Int32s, Int64s | None]] = [
        (np.arange(block.size), first_depths(rules, block.top), None)
    ]
    parts, count = [], 0
    while pending:
        rows, depth, floor = pending.pop()
        is_whole = len(rows) == block.size
        events = block if is_whole else block.select(rows)
        try:
            candidates = search(events.with_top(depth), MAX_CANDIDATES if len(rows) > 1 else None, floor)
        except TooManyMatches:
            halves = np.array_split(np.arange(len(rows)), 2)
            pending += ((rows[half], depth[half], None if floor is None else floor[half]) for half in halves)
            continue
        own = rules if is_whole else rules._replace(table=rules.table[rows])
        found, unsettled, depth, floor = select(candidates, depth, own, events.top, ids, labels)
        if unsettled:
            pieces = min(unsettled, 1 + int(depth.clip(0).sum()) // MAX_CANDIDATES)  # the engine allocates for all
            again = np.array_split(np.flatnonzero(depth >= 0), pieces)
            pending += ((rows[some], depth[some], floor[some]) for some in again)
        if unsettled < len(rows):
            parts.append(found if is_whole else found._replace(event=rows[found.event].astype(np.int32)))
        count += len(found.event)
        if most is not None and count > most and block.size > 1:
            raise TooManyMatches
    if len(parts) == 1:
        return parts[0]
    joined = MergedMatches(*map(np.concatenate, zip(*parts, strict=True)))
    return joined.take(np.argsort(joined.event, kind="stable"))
