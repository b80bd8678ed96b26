"""Matches a block of events against one segment: per chunk, fill the masks, scan the postings, collect the matches."""

from __future__ import annotations

import threading
from collections.abc import Iterator, Sequence
from typing import Literal

import numpy as np
import numpy.typing as npt

from tocsin.index.block.chunks.fill_masks import fill_chunk
from tocsin.index.block.chunks.spans import DEFAULT_WIDTHS, Span, Words, spans
from tocsin.index.block.chunks.translate import TranslatedBlock, Translator
from tocsin.index.block.collect.collector import Collector
from tocsin.index.block.collect.few import SmallChunkCollector
from tocsin.index.block.collect.results import Part, SortedPart, write_matches
from tocsin.index.block.collect.top_k_results import collect_heaps
from tocsin.index.block.evaluation import groups
from tocsin.index.block.evaluation.ordinal_lists import OrdinalLists
from tocsin.index.block.format.layout import Int32s, Int64s, PostingArrays, PredicateArrays, ScoreArrays, Sizes
from tocsin.index.block.side_indexes.lookup import PLAN, SideIndexes
from tocsin.index.block.side_indexes.truths import TooManyTruths, with_true_rows
from tocsin.index.block.sorting.match_sort import sort_matches
from tocsin.index.block.traversal import all_matches, top_k
from tocsin.index.block.traversal.context import MatchContext
from tocsin.index.block.traversal.heaps import MAX_HEAP_SIZE, MAX_TOP_K, TopKHeaps, heap_runs
from tocsin.index.block.traversal.hits import HitBuffer, HitCounts
from tocsin.index.block.traversal.workspace import Workspace
from tocsin.index.contract.arrays import load_group, read_only
from tocsin.index.contract.engine import Parts, TooManyMatches
from tocsin.index.contract.matches import Matches, MatchRows
from tocsin.index.contract.min_scores import NO_MIN_SCORE
from tocsin.index.events.event_block import EventBlock
from tocsin.index.jit.locks import delay_fork, synchronized
from tocsin.index.jit.prepared import prepared

_LONG_MASKS = 1 << 25
"""The largest mask matrix, in bytes, for which the widest chunks are considered; a larger one would miss the cache."""

_NO_FLOOR = np.full(64 * DEFAULT_WIDTHS[-1], NO_MIN_SCORE)
"""The minimum scores of a chunk's events if the caller gives none."""


class BlockMatcher:
    """Matches events against one segment. It owns scratch buffers, so calls run one at a time.

    Parameters
    ----------
    parts
        The arrays from `tocsin.index.block.writing.builder.build_parts`.
    words
        The mask width W in 64-bit words, for all blocks. None chooses it from the number of events.

    Attributes
    ----------
    postings
        The segment's posting lists.
    """

    is_bounded: Literal[True] = True

    def __init__(self, parts: Parts, words: Words | None = None) -> None:
        # Conservative defaults for older segments: formats 1 and 2 lack ``attribute_sums``, formats before 4 lack
        # ordinal lists, and formats before 5 lack attribute signatures and limits.
        attributes, posting_count = len(parts["attribute_tags"]), len(parts["record_head"])
        known: Parts = {
            "attribute_sums": np.ones(attributes, np.uint8),
            "attribute_limit": np.full(attributes, np.inf),
            "group_marks": np.full(len(parts["group_second"]), -1, np.int16).view(np.uint16),
            "record_marks": np.full(posting_count, -1, np.int16).view(np.uint16),
            "owner_list_start": np.zeros(1, np.int64),
            "owner_list": np.zeros(0, np.int32),
            **parts,
        }
        parts = {name: read_only(known, name) for name in known}
        self._sizes = Sizes(*parts["sizes"].tolist())
        self._rows = prepared(load_group(PredicateArrays, parts))
        self.postings = prepared(load_group(PostingArrays, parts))
        self._scores = prepared(load_group(ScoreArrays, parts))
        self._translator = Translator(parts)
        self._side = SideIndexes(parts, lambda nested: BlockMatcher(nested, words)) if PLAN in parts else None
        self._workspace = Workspace(self._sizes, self._rows, self.postings, attributes, self._translator.axes)
        self._without_deletions = OrdinalLists(self.postings.owner_list_start, self.postings.owner_list, self.count)
        self._ordinal_lists = prepared(self._without_deletions)
        self._words = words
        chosen = (
            DEFAULT_WIDTHS[1:]
            if self._workspace.mask_bytes(DEFAULT_WIDTHS[-1]) <= _LONG_MASKS
            else DEFAULT_WIDTHS[1:-1]
        )
        self._chunk_sizes = [64 * width for width in ((words,) if words else chosen)]
        self._deleted: npt.NDArray[np.uint32] | None = None
        self._budget: int | None = None
        self._expected = 0
        self._few = SmallChunkCollector()
        self._lock = threading.RLock()

    @property
    def count(self) -> int:
        """The number of subscriptions, including deleted ones."""
        return self._sizes.subscriptions

    @synchronized
    def match(
        self,
        block: EventBlock,
        dead: npt.NDArray[np.uint32] | None = None,
        most: int | None = None,
        floor: Int64s | None = None,
    ) -> Matches:
        """Match every event of the block; see `tocsin.index.contract.engine.BoundedMatcher.match`."""
        if dead is not self._deleted:  # a reader passes the same array until its version changes
            self._ordinal_lists, self._deleted = prepared(self._without_deletions.with_deleted(dead)), dead
        self._budget = None if most is None or block.size < 2 else most
        return self._match_mixed(block, floor)

    def _match_mixed(self, block: EventBlock, floor: Int64s | None) -> Matches:
        """Match events with any ``top``, in halves if the side indexes find too many true predicates at once."""
        tops = set(block.top.tolist())
        try:
            if tops <= {0}:
                return self._match_all(block)
            if min(tops) > 0 and max(tops) <= MAX_TOP_K:
                return self._match_top_k(block, max(tops), floor)
            is_top_k = (block.top > 0) & (block.top <= MAX_TOP_K)
            if not is_top_k.any():
                return _truncate(self._match_all(block), block.top)
            # Top-k events and all-matches events use different traversals, so match them separately.
            subsets = [np.flatnonzero(is_top_k), np.flatnonzero(~is_top_k)]
        except TooManyTruths:
            subsets = np.array_split(np.arange(block.size), 2)
        result = []
        for rows in subsets:
            part = self._match_mixed(block.take(rows), None if floor is None else floor[rows]).rows()
            result.append(part._replace(event=rows[part.event].astype(np.int32)))
        both = MatchRows.joined(result)
        return both.take(np.argsort(both.event, kind="stable")).matches(block.size)

    def iter_chunks(self, block: EventBlock) -> Iterator[tuple[Int64s, MatchContext, int]]:
        """Yield each chunk's events, its match context and its number of selected groups, without top-k pruning."""
        with delay_fork(), self._lock:
            view, chunk_spans = self._view(block)
            for span in chunk_spans:
                context, touched = self._begin_chunk(view, span)
                selected = groups.select_groups((0,) * span.words, context, touched)
                yield view.order.event[span.first : span.stop], context, selected
                self._workspace.end(context.chunk, touched)

    def _view(self, block: EventBlock) -> tuple[TranslatedBlock, Sequence[Span]]:
        if self._side is None:
            view = self._translator.view(block, self._chunk_sizes)
        else:
            true_rows = self._side.true_rows(block)
            view = self._translator.view(self._side.with_fields(block), self._chunk_sizes)
            view = view._replace(terms=with_true_rows(view.terms, *true_rows))
        return view, spans(tuple(view.order.cuts.tolist()), self._words)

    def _match_all(self, block: EventBlock) -> Matches:
        view, chunk_spans = self._view(block)
        return write_matches([part for span in chunk_spans for part in self._all_of_chunk(view, span)], view.order)

    def _match_top_k(self, block: EventBlock, max_top: int, floor: Int64s | None) -> Matches:
        view, chunk_spans = self._view(block)
        chunks = [(span.first, self._top_k_of_chunk(view, span, block.top, floor)) for span in chunk_spans]
        if max_top <= MAX_HEAP_SIZE:
            return write_matches([SortedPart(first, collect_heaps(heaps)) for first, heaps in chunks], view.order)
        rows = sort_matches(self.count, [heap_runs(heaps, first) for first, heaps in chunks])
        return write_matches([SortedPart.of(rows, 0, block.size)], view.order)

    def _begin_chunk(self, view: TranslatedBlock, span: Span, use_bitsets: bool = True) -> tuple[MatchContext, int]:
        """Fill a chunk's masks; return its match context and the number of touched predicates."""
        buffers, chunk = (
            self._workspace.buffers(span.words),
            self._workspace.begin(view.range_values, span, use_bitsets),
        )
        context = MatchContext(
            span.first, chunk, self._rows, self.postings, self._scores, self._ordinal_lists, view.entries, buffers
        )
        return context, fill_chunk(context, span.stop - span.first, view.order.event, view.terms, use_bitsets)

    def _all_of_chunk(self, view: TranslatedBlock, span: Span) -> list[Part]:
        """Return all matches of a chunk."""
        context, touched = self._begin_chunk(view, span)
        events, buffer = span.stop - span.first, self._workspace.hit_buffer(span.words)
        is_done, counts = self._find_hits(context, touched, True, buffer)
        if is_done and self._few.accepts(span.words, counts):
            parts: list[Part] = [self._few.collect(context, events, buffer, counts)]
        else:
            collector = Collector(context, events, buffer, self._expected)
            collector.add(counts, buffer)
            while not is_done:
                buffer = collector.next_buffer()
                is_done, counts = self._find_hits(context, touched, False, buffer)
                collector.add(counts, buffer)
            # The next chunk probably has about as many hits; allocating for them up front avoids copying.
            self._expected = collector.needed + collector.needed // 8
            parts = collector.parts()
        self._workspace.end(context.chunk, touched)
        return parts

    def _find_hits(
        self, context: MatchContext, touched: int, is_first: bool, buffer: HitBuffer
    ) -> tuple[bool, HitCounts]:
        """Fill ``buffer`` with the next hits of a chunk; return whether they are the last, and their counts."""
        is_done, found = all_matches.find_hits((0,) * buffer.mask.shape[1], context, touched, is_first, buffer)
        counts = HitCounts(*found)
        self._charge_budget(counts.all, context, touched)
        return is_done, counts

    def _top_k_of_chunk(self, view: TranslatedBlock, span: Span, top: Int32s, floor: Int64s | None) -> TopKHeaps:
        """Return the best ``top[e]`` matches of each event e of a chunk that score at least ``floor[e]``."""
        events = view.order.event[span.first : span.stop]
        min_scores = _NO_FLOOR[: len(events)] if floor is None else floor[events]
        context, touched = self._begin_chunk(view, span, floor is None or NO_MIN_SCORE in min_scores.tolist())
        heaps = self._workspace.heaps(top[events])
        top_k.find_top_k((0,) * span.words, context, min_scores, touched, heaps)
        if self._budget is not None:
            self._charge_budget(int(heaps.size.sum()), context, touched)
        self._workspace.end(context.chunk, touched)
        return heaps

    def _charge_budget(self, matches: int, context: MatchContext, touched: int) -> None:
        """Count matches against the call's limit; if it is exceeded, end the chunk and raise `TooManyMatches`."""
        if self._budget is not None:
            self._budget -= matches
            if self._budget < 0:
                self._workspace.end(context.chunk, touched)
                raise TooManyMatches


def _truncate(matches: Matches, top: Int32s) -> Matches:
    """Keep the first ``top[e]`` matches of each event e, or all if that is 0."""
    rows = matches.rows()
    limits, rank = top[rows.event], np.arange(len(matches)) - matches.begin[rows.event]
    return rows.take((limits == 0) | (rank < limits)).matches(len(top))
