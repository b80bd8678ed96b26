"""Decides chosen subscriptions for each event of a translated block, by their match programs and without masks."""

import numpy as np

from tocsin.index.engines.block.matching.chunks.translated_block import EVENTS, TranslatedBlock
from tocsin.index.engines.block.translation.guards.facts import forget_terms, note_grouped
from tocsin.index.engines.block.translation.guards.programs import Programs, may_match
from tocsin.index.engines.block.translation.tables import TranslationScratch
from tocsin.index.primitives.jit.annotations import Int, Int64s
from tocsin.index.primitives.jit.kernel import kernel


@kernel
def decide_chosen(
    programs: Programs, scratch: TranslationScratch, translated: TranslatedBlock, begin: Int64s, true: Int64s
) -> Int:
    """List the positions in ``scratch.choices.ordinal`` of the matches in ``true``, and return their number.

    ``begin`` [events + 1] gets each event's offset there. The block must be complete.
    """
    choices, facts, n = scratch.choices, scratch.facts, np.int64(0)
    begin[0] = 0
    for event in range(translated.size[EVENTS]):
        terms = translated.term[translated.offsets[event] : translated.offsets[event + 1]]
        note_grouped(facts, terms, translated)
        for i in range(choices.start[event], choices.stop[event]):
            if may_match(programs, np.int64(choices.ordinal[i]), facts, scratch.frames, terms, translated):
                true[n], n = i, n + 1
        forget_terms(facts, terms, translated)
        begin[event + 1] = n
    return n
