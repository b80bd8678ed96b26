"""Chooses the *early* evaluators, which run before the others so that their predicates can be part of guards.

A scope such as ``title has 'brand7'`` tests a derived attribute that all tenants share. Computing that attribute first
costs a second pass over the entries of each event, so it is done only if that spares the events many members.
"""

from typing import NamedTuple

import numpy as np

from tocsin.index.contract.engine import Parts
from tocsin.index.engines.block.translation.guards.derivation import CHEAP, NO_GUARDS, OPAQUE, Guards, count_crowd
from tocsin.index.engines.block.translation.guards.members import Members, guard_members
from tocsin.index.primitives.jit.annotations import Int32s, Int64s
from tocsin.index.primitives.jit.kernel import bundle

ANY_EVENT, NEVER_EARLY = -1, -2
"""In place of an evaluator's trigger: it has none, or it cannot run early."""

MIN_SPARED = 64
"""Evaluators run early if an event then has to consider at least this many members fewer."""

MIN_PREDICATES = 8
"""An evaluator with fewer predicates cannot tell many tenants apart."""

_PREDICATES_PER_MEMBER = 8
"""An evaluator with more predicates for each member to spare gives the events more terms than that is worth."""

FEW_ENTRIES, _MEMBERS_PER_ENTRY = 8, 64
"""Guards test the early entries if the average event has at most this many, and one more for so many spared members.

A scope gives an event about one. The words of a long text give it so many keys that the plain guards are faster.
"""

_MAX_EARLY = 8
"""Each early evaluator tests its guards by itself."""


@bundle
class Early(NamedTuple):
    """The early evaluators of a segment.

    Attributes
    ----------
    evaluator, trigger
        int32 [early evaluators]: the number of each, and the attribute without which an event does not need it, or
        `ANY_EVENT`.
    guards
        Their guards, which are applied before the sole elements are known.
    most_entries
        See `FEW_ENTRIES`.
    """

    evaluator: Int32s
    trigger: Int32s
    guards: Guards
    most_entries: int


NO_EARLY = Early(np.zeros(0, np.int32), np.zeros(0, np.int32), NO_GUARDS, 0)


def choose_early(
    parts: Parts, members: Members, guards: Guards, sizes: Int64s, trigger: Int32s, sole_row: Int32s
) -> tuple[Early, Guards]:
    """Return the early evaluators, and the guards of all others.

    Parameters
    ----------
    guards
        The *plain* guards, which test no derived attribute.
    sizes
        int64 [evaluators]: the number of members that guards could spare.
    trigger
        int32 [evaluators]: the trigger of each, `ANY_EVENT` or `NEVER_EARLY`.
    sole_row
        The predicates that a path has one element, among zeros.
    """
    can_be_early = trigger != NEVER_EARLY
    if not can_be_early.any() or (crowd := count_crowd(guards, sizes)) < MIN_SPARED:
        return NO_EARLY, guards
    of_row = members.of_row
    row_evaluator = np.where(of_row >= 0, members.evaluator.take(of_row, mode="clip"), -1)
    predicates = np.bincount(row_evaluator[of_row >= 0], minlength=len(sizes))
    is_useful = (predicates >= MIN_PREDICATES) & (predicates <= _PREDICATES_PER_MEMBER * crowd)
    chosen = np.flatnonzero(can_be_early & is_useful).astype(np.int32)
    chosen = chosen[np.argsort(-predicates[chosen], kind="stable")[:_MAX_EARLY]]
    if not len(chosen):
        return NO_EARLY, guards
    is_early = np.isin(row_evaluator, chosen)
    is_known = is_early & (of_row < members.first_pattern)  # patterns are decided last in any case
    later = guard_members(parts, members, np.where(is_known, CHEAP, of_row))
    others = sizes.copy()
    others[chosen] = 0
    spared = count_crowd(guards, others) - count_crowd(later, others)
    if spared < MIN_SPARED:
        return NO_EARLY, guards
    own = np.where(is_early | (of_row == CHEAP), of_row, OPAQUE)
    own[sole_row[sole_row > 0]] = OPAQUE
    most_entries = FEW_ENTRIES + spared // _MEMBERS_PER_ENTRY
    return Early(chosen, trigger[chosen], guard_members(parts, members, own), most_entries), later
