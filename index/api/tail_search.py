"""Adds the matches of a tail to those of the segments."""

from bisect import insort
from collections.abc import Callable, Sequence
from operator import attrgetter

import numpy as np

from tocsin.index.api.results import Match
from tocsin.index.api.search import EventSearch, RankingOptions
from tocsin.index.events.event_block import EventBlock
from tocsin.index.primitives.jit.annotations import Int64s
from tocsin.index.search.searcher import SearchAbandoned, Searcher
from tocsin.index.updates.tail.costs import TooCostly
from tocsin.index.updates.tail.log import TailVersion
from tocsin.schemas.records import NO_RANKING, Event, Ranking, Subscription
from tocsin.schemas.semantics.reference import ranking as reference
from tocsin.schemas.semantics.reference.oracle import as_score
from tocsin.schemas.values import SCORE_SCALE

_EXACT_POINTS = 1 << 53
"""From this fixed-point score on, a `Match` has lost digits that decide its rank. Only an index can rank it."""

_id_of = attrgetter("id")


class StaleMatch(SearchAbandoned):
    """A segment has matched an id that has changed since. It may have displaced another match, so it is deleted."""


class TailSearch(EventSearch):
    """The ``search`` of some segments, together with the wanted subscriptions of a tail.

    Its decoder must have the tail's projection. Its methods may raise `TooCostly` and `StaleMatch`.
    """

    def __init__(self, search: EventSearch, tail: TailVersion, is_wanted: Callable[[Subscription], bool]) -> None:
        vars(self).update(vars(search))  # each change makes one of these, and it keeps the programs of the segments
        self.tail = tail
        self._is_wanted = is_wanted

    def match_block(self, block: EventBlock) -> list[list[Match]]:
        """See `EventSearch`."""
        found = super().match_block(block)
        with Searcher.acquire() as searcher:
            searcher.load(block, None)
            if candidates := self._scan(searcher, found):
                self._add(found, candidates, block.events, block.top.tolist(), block.rankings)
        return found

    def _run(
        self, searcher: Searcher, texts: Sequence[bytes], times: Int64s | int, options: RankingOptions
    ) -> list[list[Match]] | None:
        found = super()._run(searcher, texts, times, options)
        if found is not None and (candidates := self._scan(searcher, found)):
            events = self.decoder.decode_lazily(texts, np.atleast_1d(times))
            self._add(found, candidates, events, searcher.query.value.top[: len(texts)].tolist(), options.rankings)
        return found

    def _scan(self, searcher: Searcher, found: list[list[Match]]) -> list[list[int]]:
        """Check the matches of the segments, and return the candidates of the tail for the searcher's block."""
        _, changes, scanner, _, stale = self.tail
        for matches in found if stale else ():
            if matches and not stale.isdisjoint(map(_id_of, matches)):
                raise StaleMatch
        return scanner.scan(searcher, changes)

    def _add(
        self,
        found: list[list[Match]],
        candidates: list[list[int]],
        events: Sequence[Event],
        tops: Sequence[int],
        rankings: Sequence[Ranking],
    ) -> None:
        for row, matches in self.tail.log.decide(candidates, events, self._is_wanted):
            for subscription, points in matches:
                if abs(points) >= _EXACT_POINTS:
                    raise TooCostly
                match = Match(subscription.id, as_score(points), dict(subscription.labels))
                _insert(found[row], match, rankings[row] if rankings else NO_RANKING)
            if tops[row]:
                del found[row][tops[row] :]


def _insert(ranked: list[Match], match: Match, ranking: Ranking) -> None:
    """Insert a match at its rank, and drop the last one of its group if that has become too large."""

    def rank_key(one: Match) -> tuple[int, int, bytes]:
        return reference.rank_key(reference.Match(one.id.encode(), int(one.score * SCORE_SCALE)), ranking)

    insort(ranked, match, key=rank_key)
    if (group := reference.group_of(match.labels, ranking)) is not None:
        places = [place for place, one in enumerate(ranked) if reference.group_of(one.labels, ranking) == group]
        if len(places) > reference.places_per_group(ranking):
            del ranked[places[-1]]
