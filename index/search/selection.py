"""Applies each event's ranking to its best matches. `tocsin.index.reference.ranking` is the reference.

Groups are read from the stored labels of the candidates, so an index needs no preparation for any label.
"""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from functools import lru_cache
from itertools import accumulate
from typing import NamedTuple

import msgspec
import numpy as np

from tocsin.index.columns.byte_rows import ByteRows, Int64s, UInt8s
from tocsin.index.columns.terms import Int32s
from tocsin.index.jit.kernel import inlined, kernel
from tocsin.index.search.merged_matches import MergedMatches
from tocsin.index.search.segment_columns import SegmentColumns, find_row, view_bytes
from tocsin.schemas.records import Ranking

TIE_KEY_BYTES = 8

_FNV_BASIS, _FNV_PRIME = np.uint64(0xCBF29CE484222325), np.uint64(0x100000001B3)
_FIRST_MIX, _SECOND_MIX = np.uint64(0xBF58476D1CE4E5B9), np.uint64(0x94D049BB133111EB)
_QUOTE, _BACKSLASH = b'"\\'

_SALT = secrets.randbits(63)
"""Starts the hash of a group. It is random to prevent crafted collisions, and does not affect results."""

_LIMIT, _HAS_SEED, _LABEL, _SEED, _END = range(5)
"""The columns of `Rules.table`. The last three are offsets into the text."""

_KEY, _HEAP, _ADDRESS, _LENGTH, _MEMBERS = range(5)
"""The rows of the scratch space: each candidate's tie key, a heap of tied candidates, and a hash table of groups."""


class Rules(NamedTuple):
    """The rankings of a block's events, for kernels.

    Attributes
    ----------
    table
        int64 [events, 5]: the limit per group or 0, whether there is a seed, and the bounds of the label and the seed.
    text
        The labels as in JSON strings, and the seeds in UTF-8.
    """

    table: Int64s
    text: UInt8s

    @classmethod
    def of(cls, rankings: Sequence[Ranking]) -> Rules:
        """Encode the rankings."""
        labels = [_escape(one.group_by) for one in rankings]
        texts = [label + (one.seed or "").encode() for label, one in zip(labels, rankings, strict=True)]
        cells: list[int] = []
        for one, label, text, end in zip(rankings, labels, texts, accumulate(map(len, texts)), strict=True):
            limit, start = 0 if one.group_by is None else one.group_limit or 1, end - len(text)
            cells += limit, one.seed is not None, start, start + len(label), end
        return cls(np.array(cells, np.int64).reshape(-1, 5), np.frombuffer(b"".join(texts), np.uint8))


class Selection(NamedTuple):
    """The results of the events for which the candidates were enough.

    Attributes
    ----------
    unsettled
        The number of other events.
    depth, floor
        int32, int64 [events]: for those, the next number of candidates and the minimum competitive score. A settled
        event has the depth -1.
    """

    found: MergedMatches
    unsettled: int
    depth: Int32s
    floor: Int64s


MAX_DEPTH = 10_000
"""Instead of more candidates than this, all matches are taken."""

_GROWTH, _GROWTH_ABOVE_FLOOR = 8, 64
"""The factors by which the candidates grow in each round. Above a floor, the engine finds only those that exist."""

_FEW_EVENTS, _CHEAP_DEPTH = 8, 32
"""A round costs few events much more than candidates do, up to the size of the engine's heaps."""

_NO_FLOOR = np.iinfo(np.int64).min


def first_depths(rules: Rules, top: Int32s) -> Int32s:
    """Return the number of candidates that usually settles each event; 0 means all matches."""
    depth = np.empty(len(top), np.int32)
    _fill_depths(rules.table, top, depth)
    return depth


def select(
    candidates: MergedMatches, depth: Int32s, rules: Rules, top: Int32s, ids: SegmentColumns, labels: SegmentColumns
) -> Selection:
    """Choose each event's ``top`` matches from its best ``depth`` in the default order. 0 means all, for both."""
    count = len(candidates.event)
    out, score = np.empty((4, count), np.int32), np.empty(count, np.int64)
    scratch, deeper, floor = np.empty((5, 4 * count + 1), np.int64), depth.copy(), np.empty(len(top), np.int64)
    n, unsettled = _select(
        *candidates[:4], *rules, top, ids.table, labels.table, _SALT, scratch, out, score, deeper, floor
    )
    return Selection(MergedMatches(out[0, :n], out[1, :n], out[2, :n], score[:n], out[3, :n]), unsettled, deeper, floor)


def sort_keys(found: MergedMatches, rules: Rules, ids: SegmentColumns) -> ByteRows:
    """Return bytes by which tied matches ascend: the id, after `TIE_KEY_BYTES` bytes if the event has a seed."""
    offsets = ids.offsets(found.segment, found.subscription)
    offsets[1:] += TIE_KEY_BYTES * np.cumsum(rules.table[found.event, _HAS_SEED])
    data = np.empty(offsets[-1], np.uint8)
    _write_sort_keys(*found[:3], *rules, ids.table, data)
    return ByteRows(data, offsets)


@lru_cache(64)
def _escape(label: str | None) -> bytes:
    return msgspec.json.encode(label or "")[1:-1]


@kernel
def _fill_depths(rules, top, depth):  # type: ignore[no-untyped-def]
    """A seed needs the end of the last tie, and groups need replacements for the matches that they drop."""
    for event in range(len(top)):
        wanted = np.int64(top[event])
        if 0 < rules[event, _LIMIT] < wanted:
            wanted = 3 * wanted + 2
        elif wanted and rules[event, _HAS_SEED]:
            wanted += wanted // 2 if wanted > 8 else 4
        if top[event] < wanted < _CHEAP_DEPTH and len(top) <= _FEW_EVENTS:
            wanted = np.int64(_CHEAP_DEPTH)
        depth[event] = wanted if wanted <= MAX_DEPTH or wanted == top[event] else 0


@kernel
def _select(  # type: ignore[no-untyped-def]
    event, segment, ordinal, score, rules, text, top, ids, labels, salt, scratch, out, out_score, depth, floor
):
    """Write the settled events to the columns of `MergedMatches`; return the numbers of rows and of other events."""
    n = stop = unsettled = 0
    for own in range(len(top)):
        start, first = stop, n
        while stop < len(event) and event[stop] == own:
            stop += 1
        wanted, rule = min(np.int64(top[own]) or stop - start, stop - start), rules[own]
        slots, seed = _clear_groups(wanted if rule[_LIMIT] else 0, scratch), _seed_state(rule, text)
        at, tied = start, 0
        while n - first < wanted and (tied or at < stop):
            if not tied:
                tied = _heap_ties(at, stop if rule[_HAS_SEED] else at + 1, segment, ordinal, score, seed, ids, scratch)
                at += tied
            best, tied = scratch[_HEAP, 0], tied - 1
            _sift_down(0, tied, scratch[_HEAP, tied], scratch)
            if not rule[_LIMIT] or _admit(
                find_row(labels, segment[best], ordinal[best]), rule, text, salt, slots, scratch
            ):
                out[0, n], out[1, n], out[2, n], out[3, n] = own, segment[best], ordinal[best], n - first + 1
                out_score[n], n = score[best], n + 1
        # Under a seed, a tie that reaches the last candidate may have a winner among the matches beyond it.
        is_full = 0 < top[own] == n - first
        if depth[own] == 0 or stop - start < depth[own] or (is_full and not (rule[_HAS_SEED] and at == stop)):
            depth[own] = -1
        else:
            if is_full and depth[own] < MAX_DEPTH:
                depth[own] = min(_GROWTH_ABOVE_FLOOR * depth[own], MAX_DEPTH)
            else:
                depth[own] = _GROWTH * depth[own] if depth[own] <= MAX_DEPTH // _GROWTH else 0
            floor[own], n, unsettled = out_score[n - 1] if is_full else _NO_FLOOR, first, unsettled + 1
    return n, unsettled


@inlined
def _heap_ties(first, stop, segment, ordinal, score, seed, ids, scratch):  # type: ignore[no-untyped-def]
    """Make a min-heap of the candidates from ``first`` on that have its score, and return their number."""
    count = 0
    while first + count < stop and score[first + count] == score[first]:
        scratch[_HEAP, count] = first + count
        count += 1
    if count > 1:
        for row in range(first, first + count):
            scratch[_KEY, row] = np.int64(_hash(view_bytes(find_row(ids, segment[row], ordinal[row])), seed))
        for place in range(count // 2 - 1, -1, -1):
            _sift_down(place, count, scratch[_HEAP, place], scratch)
    return count


@kernel
def _sift_down(place, size, row, scratch):  # type: ignore[no-untyped-def]
    while 2 * place + 1 < size:
        child = 2 * place + 1
        if child + 1 < size and _precedes(scratch[_HEAP, child + 1], scratch[_HEAP, child], scratch):
            child += 1
        if not _precedes(scratch[_HEAP, child], row, scratch):
            break
        scratch[_HEAP, place], place = scratch[_HEAP, child], child
    scratch[_HEAP, place] = row


@inlined
def _precedes(row, other, scratch):  # type: ignore[no-untyped-def]
    """Tied candidates arrive in the order of their ids, so the row decides between equal keys."""
    key, other_key = np.uint64(scratch[_KEY, row]), np.uint64(scratch[_KEY, other])
    return key < other_key or (key == other_key and row < other)


@inlined
def _clear_groups(groups, scratch):  # type: ignore[no-untyped-def]
    """Empty a table that this many groups fill at most by half, and return its size, a power of two."""
    slots = 1
    while slots < 2 * groups:
        slots *= 2
    for slot in range(slots):
        scratch[_MEMBERS, slot] = 0
    return slots


@kernel
def _admit(labels, rule, text, salt, slots, scratch):  # type: ignore[no-untyped-def]
    """Count a match in its group and return True, unless the group is full. ``labels`` is from `find_row`."""
    start, stop = _find_label(view_bytes(labels), text[rule[_LABEL] : rule[_SEED]])
    if start < 0:
        return True
    value = view_bytes((labels[0] + start, stop - start))
    slot = np.int64(_hash(value, np.uint64(salt)) & np.uint64(slots - 1))
    while scratch[_MEMBERS, slot] and not _equals(value, view_bytes((scratch[_ADDRESS, slot], scratch[_LENGTH, slot]))):
        slot = (slot + 1) & (slots - 1)
    scratch[_ADDRESS, slot], scratch[_LENGTH, slot] = labels[0] + start, stop - start
    scratch[_MEMBERS, slot] += 1
    return scratch[_MEMBERS, slot] <= rule[_LIMIT]


@inlined
def _find_label(labels, name):  # type: ignore[no-untyped-def]
    """Return the bounds of a label's value in a JSON object of strings, or -1. Equal texts have equal escapes."""
    start, stop = _next_string(labels, 0)
    while stop < len(labels):
        is_wanted = _equals(labels[start:stop], name)
        start, stop = _next_string(labels, stop + 1)
        if is_wanted and stop < len(labels):
            return start, stop
        start, stop = _next_string(labels, stop + 1)
    return -1, -1


@inlined
def _next_string(labels, at):  # type: ignore[no-untyped-def]
    """Return the bounds of the next string, within its quotes. They are beyond the text if there is none."""
    while at < len(labels) and labels[at] != _QUOTE:
        at += 1
    start = at = at + 1
    while at < len(labels) and labels[at] != _QUOTE:
        at += 2 if labels[at] == _BACKSLASH else 1
    return start, at


@inlined
def _equals(one, other):  # type: ignore[no-untyped-def]
    at = 0
    while at < min(len(one), len(other)) and one[at] == other[at]:
        at += 1
    return at == len(one) == len(other)


@kernel
def _write_sort_keys(event, segment, ordinal, rules, text, ids, data):  # type: ignore[no-untyped-def]
    n, seed = 0, _FNV_BASIS
    for row in range(len(event)):
        id_, rule = view_bytes(find_row(ids, segment[row], ordinal[row])), rules[event[row]]
        if rule[_HAS_SEED]:
            seed = seed if row and event[row] == event[row - 1] else _seed_state(rule, text)
            key = _hash(id_, seed)
            for place in range(TIE_KEY_BYTES):
                data[n], n = key >> np.uint64(56 - 8 * place) & np.uint64(255), n + 1
        for byte in id_:
            data[n], n = byte, n + 1


@inlined
def _seed_state(rule, text):  # type: ignore[no-untyped-def]
    return _hash(text[rule[_SEED] : rule[_END]], _FNV_BASIS)


@inlined
def _hash(data, state):  # type: ignore[no-untyped-def]
    for byte in data:
        state = (state ^ np.uint64(byte)) * _FNV_PRIME
    state = (state ^ state >> np.uint64(30)) * _FIRST_MIX
    state = (state ^ state >> np.uint64(27)) * _SECOND_MIX
    return state ^ state >> np.uint64(31)
