"""Lists the candidates that the scan of a tail finds among some subscriptions."""

import math
from unittest.mock import patch

import numpy as np

from tocsin.index.events.event_block import EventBlock
from tocsin.index.search.searcher import Searcher
from tocsin.index.updates.tail import costs
from tocsin.index.updates.tail.attributes import ScannedAttributes
from tocsin.index.updates.tail.log import ChangeLog

_EVENTS_AT_ONCE = 4
"""Even if every pair is a candidate, the scan has room for them."""


def tail_candidates(subscriptions, events):
    """Return a bool [subscriptions, events]. There may be as many subscriptions as a tail takes."""
    with patch.object(costs, "BUILD_SECONDS", math.inf):
        log = ChangeLog(ScannedAttributes(derives=True))
        log.extend({str(number): subscription for number, subscription in enumerate(subscriptions)}, lambda _: True)
        version = log.version(frozenset())
    is_candidate = np.zeros((len(subscriptions), len(events)), np.bool_)
    for first in range(0, len(events), _EVENTS_AT_ONCE):
        with Searcher.acquire() as searcher:
            searcher.load(EventBlock.from_events(events[first : first + _EVENTS_AT_ONCE]), None)
            try:
                for row, change in version.scanner.scan(searcher, version.changes):
                    is_candidate[change, first + row] = True
            except costs.TooCostly:  # a text is too long, so a matcher would index the tail
                is_candidate[:, first : first + _EVENTS_AT_ONCE] = True
    return is_candidate
