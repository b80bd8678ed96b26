"""Creates the postings of all clauses and sorts them into tiers, posting lists and groups."""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import chain
from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from tocsin.index.block.compiler.conjunctions import MAX_COPIES, Programs
from tocsin.index.block.compiler.scores import NodeScores
from tocsin.index.block.format.layout import MATCH_ALL, Float64s, Int32s, Int64s, UInt16s
from tocsin.index.block.format.too_large import too_large
from tocsin.index.block.predicates.predicate_ids import PredicateTable
from tocsin.index.block.scores.bound_slack import MAX_BOUNDED_LEAVES
from tocsin.index.block.writing.attribute_signatures import AttributeSignatures
from tocsin.index.block.writing.deduplicate import DuplicateLists
from tocsin.index.block.writing.posting_words import SHARED, Copies, EncodedPostings, WeightCodes, encode_postings
from tocsin.index.block.writing.secondary_predicates import choose_secondary
from tocsin.index.columns.slices import slice_indices, starts_of
from tocsin.index.contract.arrays import Arrays

TIER_SHARES = (0.01, 0.05, 0.2)
"""The cumulative fractions of postings, by descending bound and weighted by subscription count, at which tiers end."""

_WORDS_LIMIT = 2**31 - 1


def copies_of(programs: Programs) -> Copies:
    """Return the postings of all clauses: one per access predicate, or a single shared one."""
    rows = np.diff(programs.access_start)
    copies = np.where(rows > MAX_COPIES, 1, rows)
    clause = np.repeat(np.arange(len(rows)), copies)
    pos = np.arange(len(clause)) - np.repeat(np.cumsum(copies) - copies, copies)
    pos[rows[clause] > MAX_COPIES] = SHARED
    return Copies(clause, pos)


def row_attributes(rows: PredicateTable) -> Int32s:
    """Return the attribute of each predicate that can score, or -1. Ranges cannot score and are omitted."""
    tags, start, term = (rows.arrays[name] for name in ("term_tags", "in_start", "in_term"))
    attribute = np.full(rows.first_range, -1, np.int32)
    attribute[1 : 1 + len(tags)] = tags
    filled = np.flatnonzero(np.diff(start))
    attribute[rows.first_in + filled] = tags[term[start[filled]]]
    return attribute


def build_postings(
    rows: PredicateTable,
    programs: Programs,
    bounds: Int64s,
    ordinals: Int32s,
    lists: DuplicateLists,
    priorities: Int64s,
    leaves: NodeScores,
    signatures: AttributeSignatures,
) -> tuple[Arrays, Int64s]:
    """Return the arrays of `tocsin.index.block.format.layout.PostingArrays` and the clauses of general postings.

    Parameters
    ----------
    rows, programs, leaves
        The predicate ids, compiled clauses and scoring leaves.
    bounds
        int64 [clauses]: the score bounds.
    ordinals
        int32 [clauses]: the subscription of each clause; for duplicates, the first.
    lists
        The ordinals of duplicate subscriptions.
    priorities
        int64 [subscriptions]: fixed-point priorities.
    signatures
        The attribute signatures of the clauses.
    """
    copies = copies_of(programs)
    is_shared = copies.copy_index == SHARED
    row = programs.access[programs.access_start[copies.clause] + copies.copy_index]
    row[is_shared] = MATCH_ALL
    second = choose_secondary(programs, copies.clause, row, rows.ids)
    row[is_shared] = rows.ids
    ordinal = ordinals[copies.clause]
    multi_clause = np.bincount(ordinals, minlength=len(priorities)) > 1
    clause_bound = np.where(signatures.leaves > MAX_BOUNDED_LEAVES, np.inf, bounds)
    bound = clause_bound[copies.clause] + np.maximum(priorities[ordinal], 0)
    ref, signature = ordinal << 1 | multi_clause[ordinal], signatures.signature[copies.clause]
    columns = PostingColumns(row, second, ref, lists.number[copies.clause], bound, signature)
    ordering = columns.sort(rows.ids, lists)
    codes = WeightCodes.of(leaves)
    attribute = row_attributes(rows)
    encoded = encode_postings(programs, copies, second, ordering.order, rows.lazy, attribute >= 0, leaves, codes)
    starts, access = programs.access_start, programs.access
    shared = [access[starts[clause] : starts[clause + 1]] for clause in copies.clause[is_shared].tolist()]
    parts: Arrays = {
        "weight_table": codes.table,
        "attribute_limit": signatures.limit,
        "row_attribute": attribute,
        "owner_list_start": lists.start,
        "owner_list": lists.ordinal << 1
        | multi_clause[np.repeat(lists.ordinal[lists.start[:-1]], np.diff(lists.start))],
    }
    return columns.arrays(ordering, encoded, rows.ids, shared) | parts, encoded.general


class PostingOrder(NamedTuple):
    """The storage order of the postings.

    Attributes
    ----------
    order, list_key
        int64 [postings]: the posting at each position, and its list, ``tier * predicates + p``. Each shared posting has
        its own list after all others.
    tier_bound
        float64 [tiers].
    """

    order: Int64s
    list_key: Int64s
    tier_bound: Float64s


class PostingColumns(NamedTuple):
    """The sort keys and fixed-size fields of the postings. Each array has one element per posting.

    Attributes
    ----------
    row, second, ref
        int32: p, q and the ref of the first subscription. For a shared posting, p is the number of predicates.
    list_id
        int32: the list of duplicate subscriptions, or -1.
    bound
        float64: the score bound.
    signature
        uint16: the attribute signature.
    """

    row: Int32s
    second: Int32s
    ref: Int32s
    list_id: Int32s
    bound: Float64s
    signature: UInt16s

    def sort(self, rows: int, lists: DuplicateLists) -> PostingOrder:
        """Sort the postings by tier, p, q, descending bound and ref."""
        is_shared = self.row == rows
        # Weight by subscription count, or popular duplicates would be underrepresented in the tier sizes.
        sizes = np.append(np.diff(lists.start), 1)  # the last entry is for list_id -1, a single subscription
        tier = _tiers(self.bound, sizes[self.list_id])
        tier[is_shared] = 0
        tiers = int(tier.max(initial=0)) + 1
        pos = tier * rows + self.row
        pos[is_shared] = tiers * rows + np.arange(int(is_shared.sum()))
        order = np.lexsort((self.ref, -self.bound, self.second, pos))
        bounds = [self.bound[(tier == t) | is_shared].max(initial=0.0) for t in range(tiers)]
        return PostingOrder(order, pos[order], np.array(bounds))

    def arrays(self, ordering: PostingOrder, encoded: EncodedPostings, rows: int, shared: Sequence[Int32s]) -> Arrays:
        """Return the stored arrays in sorted order. ``shared`` has the access set of each shared posting."""
        if len(encoded.words) > _WORDS_LIMIT:
            raise too_large(len(encoded.words), _WORDS_LIMIT, "program words")
        order, pos = ordering.order, ordering.list_key
        second, lengths, list_id = self.second[order], encoded.lengths[order], self.list_id[order]
        signature = self.signature[order]
        new = np.ones(len(order), np.bool_)
        new[1:] = (np.diff(pos) != 0) | (np.diff(second) != 0)
        first = np.flatnonzero(new)
        word_start = starts_of(lengths, len(order))
        lists = len(ordering.tier_bound) * rows
        first_shared = int(np.searchsorted(pos[first], lists))
        shared_groups = np.repeat(
            np.arange(first_shared, first_shared + len(shared)), [len(access) for access in shared]
        )
        shared_row = np.fromiter(chain.from_iterable(shared), np.int32, len(shared_groups))
        by_row = np.argsort(shared_row, kind="stable")
        return {
            "tier_bound": ordering.tier_bound,
            "group_start": np.searchsorted(pos[first], np.arange(lists + 1)).astype(np.int32),
            "group_second": second[first],
            "group_record": np.append(first, len(order)).astype(np.int32),
            "group_word": word_start[np.append(first, len(order))].astype(np.int32),
            "group_marks": np.bitwise_or.reduceat(signature, first),
            "shared_start": np.searchsorted(shared_row[by_row], np.arange(rows + 1)).astype(np.int64),
            "shared_group": shared_groups[by_row].astype(np.int32),
            "record_owner": np.where(list_id >= 0, -1 - list_id, self.ref[order]).astype(np.int32),
            "record_bound": round_up(self.bound[order]),
            "record_head": encoded.heads[order].astype(np.uint16),
            "record_marks": signature,
            "words": encoded.words[slice_indices(starts_of(encoded.lengths, len(order))[:-1][order], lengths)],
        }


def _tiers(bound: Float64s, list_sizes: Int64s) -> Int64s:
    """Return the tier of each posting. Equal bounds always share a tier."""
    descending = np.argsort(-bound, kind="stable")
    sizes = np.cumsum(list_sizes[descending])
    cuts = np.zeros(0)
    if len(bound):
        cuts = np.unique(bound[descending[np.searchsorted(sizes, [math.ceil(s * sizes[-1]) for s in TIER_SHARES])]])
    tier = len(cuts) - np.searchsorted(cuts, bound, side="right")
    # Renumber the tiers, so that none is empty.
    return np.unique(tier, return_inverse=True)[1].reshape(-1).astype(np.int64)


def round_up(bound: Float64s) -> npt.NDArray[np.float32]:
    """Convert to float32, rounding towards positive infinity."""
    short = bound.astype(np.float32)
    return np.where(short < bound, np.nextafter(short, np.float32(np.inf)), short)
