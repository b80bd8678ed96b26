"""The limits of a tail, and estimates of the oracle's time for a candidate.

A build has a fixed cost, and a tail costs time for each event. The tail is indexed once it would have cost as much as
a build, so the total is at most about twice that of the best choice in hindsight.
"""

import math
from collections.abc import Mapping
from typing import Any, NamedTuple

from tocsin.index.search.searcher import SearchAbandoned
from tocsin.schemas.expression import FIELDS, Compare, Keywords, Leaf, Near
from tocsin.schemas.functions.stems import STEM
from tocsin.schemas.predicates import chains_of, inputs_of, iterate_leaves
from tocsin.schemas.records import Event, Subscription
from tocsin.schemas.semantics.logic.scopes import scoped_expression

BUILD_SECONDS = 0.02
"""The assumed CPU time of a small build, with its share of later merges."""

SECONDS_PER_ROW = 30e-6
"""The assumed time for each subscription of a segment without an index, which is made and read anew after a change."""

MAX_CHANGES = 500
"""A longer tail is indexed. The call that builds it waits for a time in proportion."""

MAX_PENDING = 200
"""More changes at once are indexed, because compiling their requirements takes longer than a small build."""

MAX_EVENTS = 2048
"""A call with more events indexes the tail first. If the tail proved too costly, the call would have to start again."""

_SECONDS_PER_EVALUATION, _SECONDS_PER_BYTE = 15e-6, 50e-9
"""The assumed time to evaluate one subscription for one event. It only predicts the next; past ones are timed."""

_SECONDS_PER_SPLIT_BYTE = 1e-6
"""The same for each predicate that divides a text into words, which the oracle does anew for each."""

_SECONDS_PER_PAIR = 1e-6
"""The same for each pair of values in a comparison of fields, all of which the oracle tries."""

_USUAL_BYTES = 200
"""A subscription with a longer stored form counts as several."""

_ITEM_BYTES = 8
"""What each value, object and array of an event counts as, besides the length of a string."""


class TooCostly(SearchAbandoned):
    """Indexing the tail and searching again is quicker than going on."""


class EventSize(NamedTuple):
    """The rough length of an event, and a bound on the pairs of values in its arrays, or 0 if none has several."""

    bytes: int
    pairs: int

    @classmethod
    def of(cls, event: Event) -> EventSize:
        """Measure the whole record, because a subscription can read any of it."""
        items: list[Any] = [event.document()]
        characters = listed = 0
        for item in items:
            if type(item) is str:
                characters += len(item)
            elif type(item) is list or type(item) is tuple:
                items += item
                listed += len(item) if len(item) > 1 else 0
            elif type(item) is not int and type(item) is not float and isinstance(item, Mapping):
                items += item.values()
        return cls(characters + _ITEM_BYTES * len(items), listed * listed)


class Cost(NamedTuple):
    """The assumed seconds that the oracle takes for a subscription: for each event, each byte and each pair."""

    per_event: float
    per_byte: float
    per_pair: float

    @classmethod
    def of(cls, subscription: Subscription, stored_bytes: int) -> Cost:
        """Estimate the cost. It has no bound if the subscription compares the results of a function that has many."""
        leaves = list(iterate_leaves(scoped_expression(subscription)))
        compared = [leaf for leaf in leaves if type(leaf) is Compare]
        sides = (side for leaf in compared for side in inputs_of(leaf).values())
        functions = [one for side in sides for _, chain in chains_of(side) for one in chain]
        if any(map(_splits_words, compared)) or any(one.function == FIELDS for one in functions):
            return cls(math.inf, 0.0, 0.0)
        size = max(1.0, stored_bytes / _USUAL_BYTES)
        per_byte = _SECONDS_PER_BYTE + sum(map(_splits_words, leaves)) * _SECONDS_PER_SPLIT_BYTE
        per_pair = math.inf if any(one.other is not None for one in functions) else len(compared) * _SECONDS_PER_PAIR
        return cls(size * _SECONDS_PER_EVALUATION, size * per_byte, per_pair)

    def seconds(self, size: EventSize) -> float:
        """Return the assumed time for one event."""
        return self.per_event + size.bytes * self.per_byte + (size.pairs and size.pairs * self.per_pair)


def _splits_words(leaf: Leaf) -> bool:
    chains = (functions for attribute in inputs_of(leaf).values() for _, functions in chains_of(attribute))
    return type(leaf) in (Keywords, Near) or any(one.function in ("words", STEM) for chain in chains for one in chain)
