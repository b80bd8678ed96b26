"""The changes of a tail in the order in which they took effect. A version of the tail is a prefix of that log."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from functools import cached_property, partial
from time import thread_time
from typing import NamedTuple

import numpy as np

from tocsin.index.events.projection import Projection
from tocsin.index.segments.stored_subscriptions import encode_body
from tocsin.index.updates.tail import costs
from tocsin.index.updates.tail.attributes import ScannedAttributes
from tocsin.index.updates.tail.costs import Cost, EventSize, TooCostly
from tocsin.index.updates.tail.requirements import NEVER, compile_requirement, name_code
from tocsin.index.updates.tail.scan import NAME_SLOTS, Requirements
from tocsin.index.updates.tail.scanner import Scanner
from tocsin.schemas.codecs.wire_subscription import run_end_subscription
from tocsin.schemas.records import Event, Subscription
from tocsin.schemas.semantics.reference.oracle import match_subscription

_WORDS, _WORDS_OF_ONE = 1 << 17, 1 << 12
"""The room for all requirements, and for one. Where it runs out, more events are candidates."""

_NEVER_REPLACED = np.iinfo(np.int64).max


class Entry:
    """A subscription in the tail. Most are indexed before any of the other attributes is needed."""

    def __init__(self, subscription: Subscription) -> None:
        self.subscription = subscription

    @cached_property
    def body(self) -> bytes:
        """Its stored form."""
        return encode_body(self.subscription)

    @cached_property
    def cost(self) -> Cost:
        """The oracle's time for it."""
        return Cost.of(self.subscription, len(self.body))

    @cached_property
    def end_cost(self) -> Cost | None:
        """The oracle's time for the filter that ends its runs, if its policy has one."""
        end = run_end_subscription(self.subscription)
        return None if end is None else Cost.of(end, len(encode_body(end)))


class TailVersion(NamedTuple):
    """The first ``changes`` of a log. Threads may share it.

    Attributes
    ----------
    projection
        The attributes that the ``scanner`` reads.
    stale
        Contains each changed id that the segments of this version may still have. Later changes can add more.
    """

    log: ChangeLog
    changes: int
    scanner: Scanner
    projection: Projection
    stale: Set[str]


class ChangeLog:
    """Appends changes to arrays that never move, so that earlier versions stay valid. One thread appends at a time.

    After a failed or interrupted `extend`, the earlier versions remain valid, but the log must not make another.

    Attributes
    ----------
    entries
        The subscription of each change, or None for a removal.
    attributes
        Those that its scan reads.
    """

    def __init__(self, attributes: ScannedAttributes) -> None:
        self.entries: list[Entry | None] = []
        self.attributes = attributes
        self._latest: dict[str, int] = {}
        self._scanner: Scanner | None = None

    @cached_property
    def _arrays(self) -> Requirements:
        """Unused pages take no memory."""
        return Requirements(
            words=np.empty(_WORDS + costs.MAX_CHANGES),
            start=np.zeros(costs.MAX_CHANGES + 1, np.int64),
            replaced_by=np.full(costs.MAX_CHANGES, _NEVER_REPLACED),
            uses=np.zeros(NAME_SLOTS, np.int64),
            derived=np.zeros(0, np.int64),
            seconds=np.zeros(1),
            max_seconds=float(costs.BUILD_SECONDS),
        )

    @property
    def room(self) -> int:
        """The number of changes that can be appended. It is 0 once the tail has cost as much time as a build."""
        if self.entries and self._arrays.seconds.item() >= self._arrays.max_seconds:
            return 0
        return costs.MAX_CHANGES - len(self.entries)

    def extend(self, changes: Mapping[str, Subscription | None], is_decoded: Callable[[str], bool]) -> None:
        """Append changes, for which there must be `room`. None removes an id.

        ``is_decoded`` tells whether the blocks for the segments have a plain attribute.
        """
        is_scanned = partial(self.attributes.accept, is_decoded)
        for id_, subscription in changes.items():
            self._append(id_, subscription, is_scanned)
        self.attributes.settle()

    def version(self, stale: Set[str]) -> TailVersion:
        """Return the latest version."""
        if self._scanner is None or self._scanner.derived is not self.attributes.derived:
            self._scanner = Scanner(self._arrays, self.attributes.derived)
        return TailVersion(self, len(self.entries), self._scanner, self.attributes.projection, stale or frozenset())

    def live_entries(self) -> list[Entry]:
        """Return the subscriptions of the latest version."""
        return [entry for change in self._latest.values() if (entry := self.entries[change])]

    def charge(self, seconds: float) -> None:
        """Count some time against the cost of a build."""
        self._arrays.seconds[0] += seconds

    def expect(self, seconds: float) -> None:
        """Raise `TooCostly` if the tail would have cost as much as a build after this much more time."""
        if self._arrays.seconds.item() + seconds >= self._arrays.max_seconds:
            raise TooCostly

    def decide(
        self, candidates: Iterable[Sequence[int]], events: Sequence[Event], is_wanted: Callable[[Subscription], bool]
    ) -> Iterator[tuple[int, list[tuple[Subscription, int]]]]:
        """Evaluate ascending pairs of an event's row and a change. Yield each row with its matches and their scores.

        Raises
        ------
        TooCostly
            With these events, the tail would have cost as much time as a build.
        """
        by_row: dict[int, list[Entry]] = {}
        for row, change in candidates:
            if (entry := self.entries[change]) and is_wanted(entry.subscription):
                by_row.setdefault(row, []).append(entry)
        self.expect(sum([entry.cost.per_event for entries in by_row.values() for entry in entries]))
        for row, entries in by_row.items():
            started = thread_time()
            event = events[row]
            size = EventSize.of(event)
            self.expect(sum([entry.cost.seconds(size) for entry in entries]))
            scored = ((entry.subscription, match_subscription(entry.subscription, event)) for entry in entries)
            yield row, [(subscription, points) for subscription, points in scored if points is not None]
            self.charge(thread_time() - started)

    def _append(self, id_: str, subscription: Subscription | None, is_scanned: Callable[[str], bool]) -> None:
        arrays = self._arrays
        change = len(self.entries)
        start = arrays.start.item(change)
        room = min(_WORDS_OF_ONE, _WORDS - start)
        words, uses = NEVER if subscription is None else compile_requirement(subscription, is_scanned, room)
        for name, bits in uses.items():
            arrays.uses[name_code(name) & NAME_SLOTS - 1] |= bits
        arrays.words[start : start + len(words)] = words
        arrays.start[change + 1] = start + len(words)
        if id_ in self._latest:
            arrays.replaced_by[self._latest[id_]] = change
        self._latest[id_] = change
        self.entries.append(None if subscription is None else Entry(subscription))
