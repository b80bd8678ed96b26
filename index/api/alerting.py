"""The alert state of a `Matcher`."""

from __future__ import annotations

import operator
from collections.abc import Iterable, Sequence
from datetime import timedelta
from typing import Any, cast

import msgspec

from tocsin.index.alerts.changes import ChangeTracker
from tocsin.index.alerts.matching import match_policies
from tocsin.index.alerts.messages import AlertEvent, Firing
from tocsin.index.alerts.state import AlertState
from tocsin.index.api.batches import match_texts
from tocsin.index.api.event_decoder import EventDecoder
from tocsin.index.api.results import Alert, Match
from tocsin.index.columns.byte_rows import Int64s
from tocsin.index.events.event_block import EventBlock
from tocsin.index.search.reader import Snapshot
from tocsin.index.storage.array_file import ArrayFile
from tocsin.schemas.alerts import MAX_MEMORY_BYTES, MIN_MEMORY_BYTES, encode_policy
from tocsin.schemas.errors import TocsinError, ValidationError
from tocsin.schemas.functions.instants import EPOCH
from tocsin.schemas.records import Subscription
from tocsin.schemas.values import SCORE_SCALE

_decode_json = msgspec.json.Decoder(dict[str, Any]).decode


class MatcherAlerts:
    """Applies policies to the events of one matcher. It is not thread-safe.

    Attributes
    ----------
    saved
        A saved state to start from. It is copied to memory only if a policy is applied or changed.
    """

    def __init__(self, memory_bytes: int) -> None:
        if not MIN_MEMORY_BYTES <= operator.index(memory_bytes) <= MAX_MEMORY_BYTES:
            raise TocsinError(
                f"alert_memory_bytes must be from {MIN_MEMORY_BYTES:,} to {MAX_MEMORY_BYTES:,}; got {memory_bytes:,}"
            )
        self.saved: ArrayFile | None = None
        self._state = AlertState(memory_bytes)
        self._tracker = ChangeTracker()
        self._followed: Snapshot | None = None
        self._changes: dict[bytes, list[Subscription]] = {}

    @property
    def state(self) -> AlertState:
        """What the policies remember."""
        if self.saved is not None:
            self._state, self.saved = AlertState.from_arrays(self.saved.arrays), None
        return self._state

    def follow(self, snapshot: Snapshot) -> None:
        """Bring the state's subscriptions up to date."""
        if snapshot is not self._followed:
            segments = [(live.segment, live.dead) for live in snapshot.segments if live.segment.info.alerts]
            tracker, self._tracker = self._tracker, ChangeTracker()  # after an interrupt, compare everything
            self.state.update(*tracker.compare(segments, self.state))
            self._tracker, self._followed = tracker, snapshot

    def note_replaced(self, subscriptions: Iterable[Subscription]) -> None:
        """Remember the new versions that change a policy, for `reset_replaced`."""
        for new in subscriptions if len(self.state) else ():
            old = self.state.get(new.id.encode())
            if old is not None and (new.alert is None or old.policy != encode_policy(new.alert)):
                self._changes.setdefault(old.id, []).append(new)

    def reset_replaced(self, rejected: Iterable[Subscription]) -> None:
        """Discard the state of each policy that an accepted version changed, even if a later one changed it back."""
        if self._changes:
            ignored = set(map(id, rejected))
            self.state.update((), [id_ for id_, versions in self._changes.items() if set(map(id, versions)) - ignored])
            self._changes = {}

    def notify(
        self, snapshot: Snapshot, decoder: EventDecoder, texts: Sequence[bytes], times: Int64s, top: int, stops: bool
    ) -> tuple[list[list[Match | Alert]], dict[int, ValidationError]]:
        """Return the notifications of JSON events, and the errors. With ``stops``, an error leaves no state."""
        pending: dict[int, AlertEvent] = {}

        def collect(positions: Int64s, block: EventBlock) -> None:
            if (alerting := snapshot.with_policies) is not None:
                pending.update({positions.item(row): event for row, event in match_policies(alerting, block).items()})

        matches, errors = match_texts(snapshot.without_policies, decoder, texts, times, top, stops, collect)
        results, causes = cast(list[list[Match | Alert]], matches), list(pending)
        if not (errors and stops):
            self.follow(snapshot)
            for firing in self.state.process(list(pending.values())):
                results[causes[firing.cause]].append(_to_alert(firing))
        return results, errors

    def advance(self, clock: int) -> list[Alert]:
        """Move the clock, and return the silences that are due."""
        return [_to_alert(firing) for firings in self.state.advance(clock) for firing in firings]


def _to_alert(firing: Firing) -> Alert:
    subscription = firing.subscription
    return Alert(
        subscription.id.decode(),
        firing.points / SCORE_SCALE,
        _decode_json(subscription.labels) if subscription.labels else {},
        _decode_json(firing.key),
        firing.status,
        EPOCH + timedelta(microseconds=firing.cited.time),
    )
