"""Per-event state that needs no clearing, and the numbering of the lists of triggers.

A *stamp* is the clock of an event plus one of the states below. Each event advances the clock by `STATES`, so a stamp
of an earlier event is less than the clock, and stands for no state.
"""

STATES = 2

CALLED, NEEDED = range(STATES)
"""The states of an evaluator: the event calls for it, or also passes one of its guards."""

ONE_ELEMENT, SEVERAL_ELEMENTS = range(STATES)
"""The states of a path."""

EVERY_EVENT, UNKNOWN_STRUCTURE, FIRST_ARRAY = range(3)
"""The lists of `Triggers` that follow the attributes' own. From the last on, there is one for each path."""
