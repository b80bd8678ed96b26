"""Groups the entries of a `TranslatedBlock` by event, and its hits by term."""

import numpy as np

from tocsin.index.engines.block.matching.chunks.translated_block import ENTRIES, EVENTS, HITS, TERMS, TranslatedBlock
from tocsin.index.primitives.jit.annotations import Int, Int32s, Int64s
from tocsin.index.primitives.jit.kernel import kernel


@kernel
def group_entries(translated: TranslatedBlock) -> None:
    """Group the entries by event, with a stable counting sort."""
    size, offsets = translated.size, translated.offsets
    _count(translated.log_event[: size[ENTRIES]], offsets[: size[EVENTS] + 2])
    for entry in range(size[ENTRIES]):
        to = offsets[translated.log_event[entry] + 1]
        translated.term[to], translated.weight[to] = translated.log_term[entry], translated.log_weight[entry]
        offsets[translated.log_event[entry] + 1] = to + 1


@kernel
def group_hits(grouped: Int, translated: TranslatedBlock) -> Int:
    """Group the hits by term in the same way, unless all of them are ``grouped`` already. Return their number."""
    size, test_start = translated.size, translated.test_start
    if size[HITS] != grouped:
        _count(translated.hit_term[: size[HITS]], test_start[: size[TERMS] + 2])
        for hit in range(size[HITS]):
            to = test_start[translated.hit_term[hit] + 1]
            translated.test_row[to], test_start[translated.hit_term[hit] + 1] = translated.hit_row[hit], to + 1
    return size[HITS]


@kernel
def _count(groups: Int32s, starts: Int64s) -> None:
    """Set ``starts[g + 1]`` to the start of group g, so that filling the groups turns ``starts`` into their offsets."""
    starts[:] = 0
    for group in groups:
        starts[np.int64(group) + 2] += 1
    for i in range(2, len(starts)):
        starts[i] += starts[i - 1]
