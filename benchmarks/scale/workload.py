"""Keyword subscriptions in slices, and the oracle's matches of a few events among all the slices drawn so far."""

from __future__ import annotations

import json
from itertools import pairwise

import numpy as np

from benchmarks.workloads.keywords import ATTRIBUTE, VOCABULARY, Queries, word
from tocsin.index.reference.oracle import as_score, best_matches
from tocsin.schemas.codecs.json_codec import decode_event, decode_subscription

CHECKED_EVENTS = 5
OTHERS_PER_SLICE = 20
"""The oracle gets every subscription whose terms all occur in a checked event, and this many others of each slice."""


class KeywordLoad:
    """The subscriptions and events of Hmedeh et al.: terms with the frequencies of news items."""

    def __init__(self, slice_size: int) -> None:
        self.size = 0
        self._slice_size = slice_size
        self._events = Queries(drawn="news")
        self._quoted = np.array([f"'{word(term)}'" for term in range(VOCABULARY)], object)
        self._checked_terms = np.zeros((CHECKED_EVENTS, VOCABULARY), np.bool_)
        for occurs, terms in zip(self._checked_terms, self._events.terms(CHECKED_EVENTS), strict=True):
            occurs[terms] = True
        self._candidates: list[dict[str, bytes]] = [{} for _ in range(CHECKED_EVENTS)]

    def next_slice(self) -> dict[str, bytes]:
        """Return the record values of the next subscriptions by id."""
        term, taken = Queries(seed=1 + self.size, drawn="news").columns(self._slice_size)
        terms, starts = term[taken], np.append(0, taken.sum(axis=1).cumsum())
        words = self._quoted[terms].tolist()
        ids = [f"s{number:09}" for number in range(self.size, self.size + self._slice_size)]
        bodies = [
            f'{{"filter":"{ATTRIBUTE} has all ({", ".join(words[low:high])})"}}'.encode()
            for low, high in pairwise(starts.tolist())
        ]
        for candidates, occurs in zip(self._candidates, self._checked_terms, strict=True):
            is_candidate = np.logical_and.reduceat(occurs[terms], starts[:-1])
            is_candidate[:OTHERS_PER_SLICE] = True
            candidates.update((ids[row], bodies[row]) for row in np.flatnonzero(is_candidate).tolist())
        self.size += self._slice_size
        return dict(zip(ids, bodies, strict=True))

    def events(self, count: int, top: int) -> list[bytes]:
        """Return the record values of events. With ``top`` 0 they ask for all their matches."""
        limit = {"$top": top} if top else {}
        texts = (" ".join(map(word, terms)) for terms in self._events.terms(count))
        return [json.dumps({ATTRIBUTE: text} | limit).encode() for text in texts]

    def expected(self) -> list[list[tuple[str, float]]]:
        """Return the oracle's ids and scores for the first `CHECKED_EVENTS` events, best first."""
        ranked = (
            best_matches((decode_subscription(*record) for record in candidates.items()), decode_event(event))
            for candidates, event in zip(self._candidates, self.events(CHECKED_EVENTS, 0), strict=True)
        )
        return [[(id_, as_score(points)) for id_, points in matches] for matches in ranked]
