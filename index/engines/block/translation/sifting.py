"""Drops the true record predicates that cannot change an event's matches.

An evaluator decides all its predicates for an event that needs one of them. Thousands can be true, as in many filters
like ``account = 7 and any order where (total > 20 and not region = 'x')``. Each predicate therefore has guards of its
own, which cost far less than adding it to the block.
"""

from __future__ import annotations

import numpy as np

from tocsin.index.engines.block.translation.guards.derivation import run_holds
from tocsin.index.engines.block.translation.guards.facts import forget_terms, note_hits, note_terms
from tocsin.index.primitives.jit.kernel import kernel


@kernel
def sift_truths(guards, predicates, facts, translated, event, start, rows, kept_start, kept):  # type: ignore[no-untyped-def]
    """Copy the arguments of `Results.add_truths` without the predicates whose `derive_row_guards` all fail.

    ``translated.offsets`` must still have each event's entries of the first phase.
    """
    count = kept_start[0] = np.int64(0)
    for i in range(len(event)):
        terms = translated.log_term[translated.offsets[event[i]] : translated.offsets[event[i] + 1]]
        if not i or event[i] != event[i - 1]:
            note_terms(facts, terms, translated)
            for term in terms:
                note_hits(facts, translated.hit_row, translated.hit_start[term], translated.hit_stop[term])
        for row in rows[start[i] : start[i + 1]]:
            if run_holds(guards, np.int64(row), predicates, facts, terms, translated):
                kept[count], count = row, count + 1
        kept_start[i + 1] = count
        if i + 1 == len(event) or event[i] != event[i + 1]:
            forget_terms(facts, terms, translated)
