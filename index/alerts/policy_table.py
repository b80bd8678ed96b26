"""`PolicyTable`: the subscriptions of an alert state, and what their edits and its memory limit do to its entries."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import cast

import numpy as np

from tocsin.index.alerts import layout as at
from tocsin.index.alerts.compaction import allocate, are_needed, compact, evict, used_bytes, with_places
from tocsin.index.alerts.deadlines import set_timers
from tocsin.index.alerts.definitions import (
    DEFINED_COLUMNS,
    Definition,
    compile_policy,
    defined_row,
    keeps_state,
    was_removed,
    with_shared_policy,
)
from tocsin.index.alerts.dropped import INCIDENTS_AT_ONCE, DroppedIncidents
from tocsin.index.alerts.edits import affects_entries, entries_of, revise_entries
from tocsin.index.alerts.firings import Firings, describe_incidents
from tocsin.index.alerts.presence import NameTable
from tocsin.index.alerts.recipients import Recipients, changes_recipient
from tocsin.index.primitives.columns.byte_rows import ByteRows
from tocsin.index.primitives.jit.annotations import Int64s
from tocsin.index.segments.shards import id_hashes
from tocsin.schemas.records import DropReason

Versions = Mapping[int, tuple[Definition | None, Definition]]
"""The old version of each slot, if it keeps the state, and the new one."""


class PolicyTable:
    """The subscriptions that have policies. Each has a *slot*, which is its row in the rules.

    Attributes
    ----------
    waiting_from
        The earliest place in the log of the events that have yet to be applied, if any precede an edit.
    last_evicted
        The ids of the subscriptions that lost keys in the latest eviction, from the most keys down.
    """

    def __init__(self, memory_bytes: int, grace: int) -> None:
        self.waiting_from = at.NOWHERE
        self.last_evicted: list[bytes] = []
        self._recipients = Recipients()
        self._names = NameTable()
        self._edits_until_review = 0
        self._slots: dict[bytes, int] = {}
        self._definitions: list[Definition | None] = []
        self._free: list[int] = []
        self._removed: list[int] = []  # slots that entries may still refer to
        self._has_unstarted = False
        self._evicted = 0
        self._dropped = DroppedIncidents()
        counters = np.zeros(at.COUNTERS, np.int64)
        counters[[at.CLOCK, at.PREVIOUS_CUT, at.CUT, at.NEXT_COMPACTION]] = at.NEVER
        counters[[at.LIMIT_BYTES, at.RULES, at.GRACE]] = memory_bytes, at.CURRENT_RULES, grace
        counters[at.NEXT_END] = -at.NEVER
        self._tables = allocate(np.zeros((0, at.RULE_COLUMNS), np.int64), counters)

    def __len__(self) -> int:
        return len(self._slots)

    def ids(self) -> Collection[bytes]:
        """Return the ids of the subscriptions."""
        return self._slots.keys()

    def get(self, id_: bytes) -> Definition | None:
        """Return the subscription with this id, or None."""
        return self._definitions[self._slots[id_]] if id_ in self._slots else None

    def versions(self, id_: bytes) -> list[Definition]:
        """Return the subscription with this id, and its earlier versions that an alert may still have."""
        earlier = self._recipients.get(self._slots.get(id_, at.NONE), [])
        return [one for one in (self.get(id_), *(version.definition for version in earlier)) if one is not None]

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
    def has_dropped(self) -> bool:
        """Whether `take_dropped` has alerts."""
        return bool(self._dropped)

    def take_dropped(self, time: int, cause: int = -1) -> Iterator[Firings]:
        """Yield the ``resolved`` alerts of the incidents that edits and evictions have dropped. They cite this time."""
        while self._dropped:
            yield self._dropped.take(time, cause)

    def update(
        self,
        changed: Sequence[Definition],
        removed: Iterable[bytes] = (),
        since: int = 0,
        complete_from: int = at.NEVER,
    ) -> None:
        """Remove some subscriptions, and add or replace others, which have distinct ids.

        One keeps its state unless it was removed meanwhile, or its scope or its policy's identity changes.
        One that is new or resumed ignores the events that were logged before ``since``, and may have missed some that
        arrived before ``complete_from``. Its deadlines start with the next call of ``start_deadlines``.
        """
        self._remove(removed, "removed")
        reset = [(old, new) for new in changed if (old := self.get(new.id)) is not None and not keeps_state(old, new)]
        self._remove([new.id for old, new in reset if was_removed(old, new)], "removed")
        self._remove([new.id for _, new in reset], "edited")
        versions: dict[int, tuple[Definition | None, Definition]] = {}
        for new in changed:
            if new != (old := self.get(new.id)):
                versions[self._add_slot(new.id) if old is None else self._slots[new.id]] = old, new
        if versions:
            revised = [self._revise(slot, old, new) for slot, (old, new) in versions.items() if old is not None]
            self._keep_recipients(versions, since)
            self._define(versions, since, complete_from)
            for rows in filter(len, revised):  # a resumption or an earlier validity period brings deadlines forward
                self._set_timers(rows)
        if len(self._removed) > max(1_000, len(self._slots), self.keys // 8):
            self._compact()

    def set_memory_limit(self, memory_bytes: int) -> None:
        """Change the limit on `size`, which applies at once."""
        if self.memory_bytes != memory_bytes:
            self._tables.counters[at.LIMIT_BYTES] = memory_bytes
            self._compact()

    def purge_removed(self) -> None:
        """Drop the entries of removed subscriptions now, so that a stored copy has none of their keys."""
        if self._removed:
            self._keep_only(self._find_needed())

    def _revise(self, slot: int, old: Definition, new: Definition) -> Sequence[int] | Int64s:
        """Apply an edit to a slot's entries, and return those that it can have changed."""
        if not self._tables.rules[slot, at.KEYS] or not affects_entries(old, new):
            return ()
        rows = entries_of(self._tables, [slot])
        flags = revise_entries(self._tables, rows, old, new)
        self._drop_incidents(rows[flags & at.AWAITS_RESOLVED == 0], "paused" if new.paused else "edited")
        self._tables.entries[rows, at.FLAGS] = flags
        if new.not_after is not None:
            self._tables.counters[at.NEXT_END] = min(self._tables.counters[at.NEXT_END], new.not_after)
        return rows

    def _drop_incidents(self, rows: Int64s, reason: DropReason) -> Int64s:
        """Prepare the ``resolved`` that any of some entries is owed, and return those entries. The caller ends them."""
        rows = rows[self._tables.entries[rows, at.FLAGS] & at.AWAITS_RESOLVED != 0]
        for start in range(0, len(rows), INCIDENTS_AT_ONCE):
            some = rows[start : start + INCIDENTS_AT_ONCE]
            self._dropped.add(describe_incidents(self._tables, self._definitions, self._recipients, some), reason)
        np.add.at(self._tables.rules[:, at.ALERTS], self._tables.entries[rows, at.SLOT], 1)
        return rows

    def _set_timers(self, rows: Sequence[int] | Int64s) -> None:
        set_timers(np.asarray(rows, np.int64), self._tables)

    def _keep_recipients(self, versions: Versions, since: int) -> None:
        """Remember the old versions that waiting events, runs or silences may need."""
        for slot, (old, new) in versions.items():
            if old is not None and changes_recipient(old, new):
                kind, keys = self._tables.rules[slot, [at.KIND, at.KEYS]]
                if self.waiting_from < since or (keys and kind in (at.FOLLOWS_RUNS, at.AWAITS_SILENCE)):
                    self._recipients.add(slot, old, since)
                    self._edits_until_review -= 1
        if self._recipients and not len(self._tables.places):
            self._tables = with_places(self._tables, self._tables.places)
        if self._edits_until_review < 0:  # a state that neither grows nor has a clock is never compacted
            self._review_recipients()

    def _review_recipients(self) -> None:
        if self._recipients:
            self._recipients = self._recipients.still_needed(self._tables, self.waiting_from)
        if not self._recipients:
            self._tables = self._tables._replace(places=np.zeros(0, np.int64))
        self._edits_until_review = max(100, sum(map(len, self._recipients.values())))

    def _define(self, versions: Versions, since: int, complete_from: int) -> None:
        """Store the new version of each slot."""
        rules = self._tables.rules
        rules[np.ix_(list(versions), DEFINED_COLUMNS)] = [defined_row(new) for _, new in versions.values()]
        if added := {slot: new.id for slot, (old, new) in versions.items() if old is None}:
            rules[list(added), at.ID_HASH] = id_hashes(ByteRows.of(list(added.values()))).view(np.int64)
            rules[np.ix_(list(added), [at.SINCE, at.COMPLETE_FROM, at.FIRST_ENTRY])] = since, complete_from, at.NONE
        for slot, (old, new) in versions.items():
            self._definitions[slot], options = with_shared_policy(new), compile_policy(new.policy).options
            is_resumed = old is not None and old.paused and not new.paused
            if new.paused or is_resumed:
                rules[slot, at.SINCE] = at.NOWHERE if new.paused else since
            if is_resumed:
                rules[slot, at.COMPLETE_FROM] = max(rules[slot, at.COMPLETE_FROM], complete_from)
            if options.expect or (is_resumed and options.silence):
                rules[slot, at.IS_STARTING], self._has_unstarted = at.AT_NEXT_TIME, True
                rules[slot, at.IS_RESUMING] |= is_resumed
        self._store_names(versions)

    def _store_names(self, slots: Iterable[int]) -> None:
        """Give the kernels the names that these subscriptions need. Unused sets are dropped once they dominate."""
        if len(self._names) > 2 * len(self._slots) + 100:
            self._names, slots = NameTable(), self._slots.values()
        known, slots = len(self._names), list(slots)
        needed = (cast(Definition, self._definitions[slot]).needed for slot in slots)
        self._tables.rules[slots, at.NEEDED] = [self._names.add(one) if isinstance(one, bytes) else 0 for one in needed]
        if known == 1 or len(self._names) > known:
            self._tables = self._tables._replace(names=self._names.to_array())

    def _remove(self, ids: Iterable[bytes], reason: DropReason) -> None:
        if not (slots := [slot for id_ in ids if (slot := self._slots.pop(id_, None)) is not None]):
            return
        rules = self._tables.rules
        if owing := [slot for slot in slots if rules[slot, at.RESOLVED] and rules[slot, at.KEYS]]:
            self._drop_incidents(entries_of(self._tables, owing), reason)
        for slot in slots:
            self._definitions[slot] = None
            self._recipients.pop(slot, None)
            rules[slot, at.IS_LIVE], rules[slot, at.SINCE] = 0, at.NOWHERE
        self._removed += slots

    def _add_slot(self, id_: bytes) -> int:
        if not self._free:
            self._free.append(len(self._definitions))
            self._definitions.append(None)
            if len(self._definitions) > len(rules := self._tables.rules):
                self._tables = self._tables._replace(rules=np.pad(rules, ((0, len(rules) // 2 + 8), (0, 0))))
        slot = self._slots[id_] = self._free.pop()
        return slot

    def _find_needed(self) -> Int64s:
        return np.flatnonzero(are_needed(self._tables))

    def _compact(self) -> None:
        """Drop the entries of removed subscriptions, the expired ones, and those beyond the memory limit."""
        kept, evicted = evict(self._tables, self._find_needed())
        if len(evicted):
            self._drop_incidents(evicted, "evicted")
            slots, lost = np.unique(self._tables.entries[evicted, at.SLOT], return_counts=True)
            self._evicted += len(evicted)
            self.last_evicted = [cast(Definition, self._definitions[n]).id for n in slots[np.argsort(-lost)]]
        self._keep_only(kept)

    def _keep_only(self, kept: Int64s) -> None:
        self._tables = compact(self._tables, kept)
        self._set_timers(np.arange(self.keys))
        self._tables.rules[self._removed, : at.FIRST_ENTRY] = 0
        self._has_unstarted |= bool(self._tables.rules[:, at.IS_STARTING].any())
        self._free, self._removed = self._free + self._removed, []
        self._review_recipients()
