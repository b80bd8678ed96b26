"""Finds out whether open transactions lack a marker of some ids, and has it written."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field

from tocsin.stream.kafka.clients import PartitionKey
from tocsin.stream.kafka.markers.coordinators import Coordinators, Leader, Transaction
from tocsin.stream.kafka.markers.deferrals import Deferrals
from tocsin.stream.kafka.markers.java_client import RequestFailed
from tocsin.stream.kafka.markers.repair import (
    AT_REST,
    ONGOING,
    Repair,
    end_ongoing,
    has_committed,
    is_abandoned,
    run_repairs,
)
from tocsin.stream.kafka.markers.stability import Stability


@dataclass
class Inquiry:
    """The work to settle the last transactions of some ids.

    Attributes
    ----------
    names, stability
        The ids, and what they may have written.
    coordinators, deferrals
        Asks about the ids, and has their deferred topics.
    may_defer
        Returns whether the ids can go on without a topic.
    may_fence
        Whether to abort an ongoing transaction. Otherwise it is a successor's, which has settled the id before.
    epochs
        The leader epochs from before the transactions. A partition that still has its epoch has lost no marker.
    outcomes
        Whether each id has committed, if the coordinator's outcome is that of a later transaction.
    taken
        The ids whose producers may have been fenced.
    """

    names: Collection[str]
    stability: Stability
    coordinators: Coordinators
    deferrals: Deferrals
    may_defer: Callable[[str], bool] = lambda topic: False
    may_fence: bool = False
    epochs: Mapping[PartitionKey, int] = field(default_factory=dict)
    outcomes: Mapping[str, bool] | None = None
    taken: set[str] = field(default_factory=set)

    def look(self) -> bool:
        """Return whether the ids are settled, as far as the leaders tell; raises like `Stability.look`."""
        stability = self.stability
        stability.look()
        deferred = {topic for topic in self.deferrals.outcomes if all(self._defers(one, topic) for one in self.names)}
        stability.excuse([place for place in stability.pending if place[0] in deferred])
        return stability.is_stable

    def advance(self) -> bool:
        """Ask the coordinators, take the next step, and return whether the ids are settled.

        Raises
        ------
        KafkaException, TocsinError
            A request has failed. It is safe to call this again.
        """
        found = [seen for seen in self.coordinators.describe(self.names) if not self._is_successors(seen)]
        for seen in found:
            if seen.state == ONGOING:
                self.taken.add(seen.name)
                end_ongoing(self.coordinators, seen)
        if any(seen.state not in AT_REST for seen in found):
            return False
        if self.look():  # only what is open after the end of a transaction can lack a marker
            return True
        doubted = self._find_doubted(found)
        absent = {place for places in doubted.values() for place, leader in places.items() if leader.broker is None}
        absent |= {place for places in doubted.values() for place in places.keys() & self.stability.silent}
        if not all(self.may_defer(topic) for topic, _ in absent):
            return False
        repairs = self._plan(doubted, absent)
        if not set(found) <= set(self.coordinators.describe(self.names)):  # the open records may be newer
            return False
        if absent:
            outcomes = dict.fromkeys(self.names, False) | {seen.name: has_committed(seen) for seen in found}
            self.deferrals.add({topic for topic, _ in absent}, outcomes)
        self.taken.update(repair.seen.name for repair in repairs)
        return run_repairs(self.coordinators, repairs)

    def _is_successors(self, seen: Transaction) -> bool:
        return seen.state == ONGOING and not (self.may_fence or seen.name in self.taken or is_abandoned(seen))

    def _defers(self, name: str, topic: str) -> bool:
        return self.outcomes is None and name in self.deferrals.outcomes.get(topic, {})

    def _find_doubted(self, found: list[Transaction]) -> dict[Transaction, dict[PartitionKey, Leader]]:
        """Return for each id the open partitions that may have been without a leader."""
        pending = self.stability.pending
        topics = {topic for topic, _ in pending}
        views = {broker: self.coordinators.leaders(broker, topics) for broker in {seen.coordinator for seen in found}}
        return {
            seen: {
                place: leader
                for place, leader in views[seen.coordinator].items()
                if place in pending
                and (leader.broker is None or leader.epoch != self.epochs.get(place, 0))
                and not self._defers(seen.name, place[0])
            }
            for seen in found
        }

    def _plan(
        self, doubted: dict[Transaction, dict[PartitionKey, Leader]], absent: Collection[PartitionKey]
    ) -> list[Repair]:
        """Without the permission to see whose records are open, repeat the marker. A spare one changes nothing."""
        led = {place: leader for places in doubted.values() for place, leader in places.items() if place not in absent}
        producers = self.coordinators.open_producers(led)
        group = self.stability.scope.group if self.stability.is_withheld else ""
        repairs = []
        for seen, places in doubted.items():
            own = {}
            for place, leader in places.items():
                is_own = place in led and (
                    seen.producer in producers[place] if place in producers else leader.is_writable
                )
                if is_own and not leader.is_writable:  # taking the id would only erase its outcome
                    raise RequestFailed(f"to write the marker of {seen.name}, the job needs Write on {place[0]}")
                if is_own:
                    own[place] = leader
            if own or group:
                commits = has_committed(seen) if self.outcomes is None else self.outcomes[seen.name]
                repairs.append(Repair(seen, commits, own, group))
        return repairs
