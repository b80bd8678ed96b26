"""`AlertState`: what the subscriptions with policies remember. The job's alert stage and `Matcher` both use it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Any, Self

import msgspec
import numpy as np
import numpy.typing as npt

from tocsin.index.alerts import layout as at
from tocsin.index.alerts.compaction import SPARE_WORDS, allocate, compact, used_bytes
from tocsin.index.alerts.kernels import apply_steps, fire_timers, link_entries
from tocsin.index.alerts.messages import AlertEvent, Definition, Firing
from tocsin.index.alerts.steps import FlatEvents, decode_last_match, flatten
from tocsin.index.reference.alert_oracle import RETENTION
from tocsin.schemas.alerts import DEFAULT_MEMORY_BYTES, decode_policy
from tocsin.schemas.records import AlertStatus

_STATUSES: dict[int, AlertStatus] = {at.FIRING: "firing", at.SILENT: "silent", at.ENDED: "resolved"}
_POLICY_COLUMNS = [at.COOLDOWN, at.COUNT, at.WITHIN, at.IS_DISTINCT, at.ON_CHANGE, at.FOR, at.SILENCE, at.RESOLVED]
_DEFINED_COLUMNS = [*_POLICY_COLUMNS, at.LIFETIME, at.NOT_BEFORE, at.NOT_AFTER, at.IS_LIVE]
_STATISTICS = [at.KEYS, at.ALERTS, at.SUPPRESSED, at.EVICTED]
_definitions_decoder = msgspec.msgpack.Decoder(tuple[list[Definition | None], list[int], list[int]])


class AlertState:
    """The subscriptions that have policies, and an entry for each of their keys. It is not thread-safe.

    The results depend only on the sequence of calls. They do not depend on how events are divided among calls of
    `process`, nor on a round trip through `to_arrays`. Each subscription has a *slot*, which is its row in the rules.

    Attributes
    ----------
    evicted, suppressed
        The entries that this object has evicted, and the matches that it has kept from notifying.
    """

    def __init__(self, memory_bytes: int = DEFAULT_MEMORY_BYTES) -> None:
        self.evicted = self.suppressed = 0
        self._slots: dict[bytes, int] = {}
        self._definitions: list[Definition | None] = []
        self._free: list[int] = []
        self._removed: list[int] = []  # slots that entries may still refer to
        counters = np.zeros(at.COUNTERS, np.int64)
        counters[[at.CLOCK, at.NOW, at.NEXT_COMPACTION]] = at.NEVER
        counters[at.LIMIT_BYTES] = memory_bytes
        self._tables = allocate(np.zeros((0, at.RULE_COLUMNS), np.int64), counters)

    def __len__(self) -> int:
        return len(self._slots)

    def ids(self) -> Iterable[bytes]:
        """Return the ids of the subscriptions."""
        return self._slots.keys()

    def get(self, id_: bytes) -> Definition | None:
        """Return the subscription with this id, or None."""
        return self._definitions[self._slots[id_]] if id_ in self._slots else None

    @property
    def size(self) -> int:
        """The bytes that count towards the memory limit."""
        return used_bytes(self._tables.counters)

    @property
    def memory_bytes(self) -> int:
        """The limit on `size`."""
        return int(self._tables.counters[at.LIMIT_BYTES])

    @property
    def keys(self) -> int:
        """The number of entries, including those that the next compaction removes."""
        return int(self._tables.counters[at.ENTRIES])

    @property
    def next_deadline(self) -> int | None:
        """A time before which `advance` reports nothing, or None if no deadline is pending."""
        return int(self._tables.timers[0, 0]) if self._tables.counters[at.TIMERS] else None

    def all_statistics(self) -> tuple[list[Definition | None], at.Int64s]:
        """Return a copy of each slot's subscription, and a row with its keys, alerts, suppressions and evictions."""
        return list(self._definitions), self._tables.rules[: len(self._definitions), _STATISTICS]

    def update(self, changed: Sequence[Definition], removed: Iterable[bytes] = ()) -> None:
        """Remove some subscriptions, and add or replace others. One keeps its state unless its policy changes."""
        for id_ in removed:
            self._remove(id_)
        slots, rows = [], []
        for new in changed:
            if (old := self.get(new.id)) is not None and old.policy != new.policy:
                self._remove(new.id)
            policy, options = _compile(new.policy)
            slots.append(self._slots[new.id] if new.id in self._slots else self._add_slot(new.id))
            self._definitions[slots[-1]] = msgspec.structs.replace(new, policy=policy)
            start = at.NEVER if new.not_before is None else new.not_before
            rows.append((*options, start, -at.NEVER if new.not_after is None else new.not_after, 1))
        if slots:
            self._tables.rules[np.ix_(slots, _DEFINED_COLUMNS)] = rows
        if len(self._removed) > max(1_000, len(self._slots), self.keys // 8):
            self._compact()

    def set_conditions(self, now: int, memory_bytes: int) -> None:
        """Set the time at which the following events count as processed, if it is later, and the memory limit."""
        counters = self._tables.counters
        counters[at.NOW] = max(counters[at.NOW], now)
        if counters[at.LIMIT_BYTES] != memory_bytes:
            counters[at.LIMIT_BYTES] = memory_bytes
            self._compact()

    def process(self, events: Sequence[AlertEvent]) -> list[Firing]:
        """Apply events in order, and return their alerts by event and then by id."""
        flat = flatten(events, int(self._tables.counters[at.EVENTS]), self._slots, self._tables.rules)
        self._tables.counters[at.EVENTS] += len(events)
        largest = int((flat.steps.groups[:, at.DATA_STOP] - flat.steps.groups[:, at.DATA_START]).max(initial=0))
        firings, step = [], 0
        while step < len(flat.steps.slot):
            if self.size > self._tables.counters[at.FULL_BYTES]:
                self._compact()
            self._reserve(largest)
            self._tables.counters[at.OUTPUTS] = 0  # here, so that an interrupted call leaves no stale rows
            step = apply_steps(flat.steps, step, self._tables)
            firings += self._take_output(flat, events)
        self.suppressed += flat.candidates - sum(firing.status == "firing" for firing in firings)
        return sorted(firings, key=lambda firing: (firing.cause, firing.subscription.id))

    def advance(self, clock: int) -> Iterator[list[Firing]]:
        """Move the clock forward, and yield the silences that are due, by deadline. Exhaust the iterator."""
        counters = self._tables.counters
        counters[at.CLOCK] = max(counters[at.CLOCK], clock)
        counters[at.NOW] = max(counters[at.NOW], clock)
        is_done = False
        while not is_done:
            self._tables.counters[at.OUTPUTS] = 0
            is_done = fire_timers(self._tables)
            yield self._take_output(None, ())
        if counters[at.CLOCK] >= counters[at.NEXT_COMPACTION]:
            self._compact()

    def to_arrays(self) -> dict[str, npt.NDArray[Any]]:
        """Return the whole state as flat arrays, which are valid until the next change."""
        tables = self._tables
        return {
            "counters": tables.counters,
            "rules": tables.rules[: len(self._definitions)].ravel(),
            "entries": tables.entries[: self.keys].ravel(),
            "arena": tables.arena[: tables.counters[at.WORDS]],
            "definitions": np.frombuffer(
                msgspec.msgpack.encode((self._definitions, self._free, self._removed)), np.uint8
            ),
        }

    @classmethod
    def from_arrays(cls, arrays: Mapping[str, Any]) -> Self:
        """Restore a state from the arrays of `to_arrays`, or from their bytes."""
        counters, rules, entries, arena = (
            np.frombuffer(arrays[name], "<i8") for name in ("counters", "rules", "entries", "arena")
        )
        state = cls()
        definitions, state._free, state._removed = _definitions_decoder.decode(arrays["definitions"])
        state._definitions = [d and msgspec.structs.replace(d, policy=_compile(d.policy)[0]) for d in definitions]
        state._slots = {found.id: slot for slot, found in enumerate(definitions) if found is not None}
        state._tables = tables = allocate(rules.reshape(-1, at.RULE_COLUMNS).copy(), counters.copy())
        tables.entries[: state.keys] = entries.reshape(-1, at.ENTRY_COLUMNS)
        tables.arena[: len(arena)] = arena
        link_entries(tables)
        return state

    def _remove(self, id_: bytes) -> None:
        if (slot := self._slots.pop(id_, None)) is not None:
            self._definitions[slot] = None
            self._tables.rules[slot, at.IS_LIVE] = 0
            self._removed.append(slot)

    def _add_slot(self, id_: bytes) -> int:
        if not self._free:
            self._free.append(len(self._definitions))
            self._definitions.append(None)
            if len(self._definitions) > len(rules := self._tables.rules):
                self._tables = self._tables._replace(rules=np.pad(rules, ((0, len(rules) // 2 + 8), (0, 0))))
        slot = self._slots[id_] = self._free.pop()
        return slot

    def _compact(self) -> None:
        before = self._tables.rules[:, at.EVICTED].sum()
        self._tables = compact(self._tables)
        self.evicted += int(self._tables.rules[:, at.EVICTED].sum() - before)
        self._tables.rules[self._removed] = 0
        self._free, self._removed = self._free + self._removed, []

    def _reserve(self, blob_words: int) -> None:
        """Leave room for one more blob of this size in a state that is full."""
        arena, counters = self._tables.arena, self._tables.counters
        if len(arena) < (needed := counters[at.FULL_BYTES] // 8 + max(SPARE_WORDS, blob_words + at.BLOB_HEADER)):
            self._tables = self._tables._replace(arena=np.zeros(needed + blob_words, np.int64))
            self._tables.arena[: counters[at.WORDS]] = arena[: counters[at.WORDS]]

    def _take_output(self, flat: FlatEvents | None, events: Sequence[AlertEvent]) -> list[Firing]:
        tables, firings = self._tables, []
        for group, slot, status, score, blob in tables.output[: tables.counters[at.OUTPUTS]].tolist():
            cause = -1 if flat is None else flat.events[group]
            if flat is None or blob != at.NONE:
                key, cited = decode_last_match(tables.arena, blob)
            else:
                key, cited = flat.keys[group], events[cause]
            subscription = self._definitions[slot]
            assert subscription is not None, "the kernel skips removed subscriptions"
            firings.append(Firing(cause, subscription, _STATUSES[status], key, score, cited))
        return firings


@lru_cache(4096)
def _compile(encoded: bytes) -> tuple[bytes, tuple[int, ...]]:
    """Return a policy's bytes, which many subscriptions then share, and its `_POLICY_COLUMNS` and lifetime."""
    p = decode_policy(encoded)
    options = p.cooldown, p.count, p.within, bool(p.distinct), p.on_change, p.for_, p.silence, p.resolved
    return encoded, (*options, p.longest + RETENTION)
