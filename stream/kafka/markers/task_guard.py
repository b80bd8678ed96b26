"""The checks of a task, which has no JVM. Where one fails, the task leaves its id to the driver.

The driver settles the tasks' ids before each pass. But an earlier attempt of the same task may have used the id since.
"""

import time
from collections.abc import Collection, Mapping
from typing import NamedTuple

from confluent_kafka import KafkaError, KafkaException

from tocsin.stream.kafka import client_config
from tocsin.stream.kafka.clients import PartitionKey
from tocsin.stream.kafka.markers.probe import Probe
from tocsin.stream.kafka.markers.stability import ANSWER_SECONDS, Scope, Stability

POLL_SECONDS = 0.01

BRIEF_SECONDS = 1.0
"""The wait for what is probably the open transaction of a dead attempt."""

_probes: list[Probe] = []
"""This process's probe, once it has one."""


class Knowledge(NamedTuple):
    """What the driver knows before a pass.

    Attributes
    ----------
    configuration
        That of a `Probe`.
    scope
        All that a task may write, without the offsets.
    epochs
        The leader epochs as of which the ids are settled.
    deferred
        The topics that no task may write to.
    """

    configuration: client_config.Configuration
    scope: Scope
    epochs: Mapping[PartitionKey, int]
    deferred: Collection[str]


class Unsettled(KafkaException):
    """The last transaction of a task's id may lack a marker."""

    def __init__(self, cause: str, deferred: Collection[str] = ()) -> None:
        self.deferred = list(deferred)
        super().__init__(KafkaError(KafkaError.CONCURRENT_TRANSACTIONS, f"its last transaction is unsettled: {cause}"))


class TaskGuard:
    """Guards one attempt. Its methods raise `Unsettled`, or another KafkaException if the brokers do not answer.

    ``patience`` is the longest wait for the transactions of other tasks.
    """

    def __init__(self, known: Knowledge, place: PartitionKey, is_first_attempt: bool, patience: float) -> None:
        if not _probes or _probes[0].configuration != known.configuration:
            _probes[:] = [Probe(known.configuration)]
        self._probe = _probes[0]
        self._known, self._place = known, place
        self._is_first_attempt, self._patience = is_first_attempt, patience
        self._admitted: set[str] = set()
        self._last: Stability | None = None

    def read_offset(self) -> int:
        """Return the committed offset, before the id is taken. If it has not moved, taking the id erases no commit."""
        end = time.monotonic() + (ANSWER_SECONDS if self._is_first_attempt else BRIEF_SECONDS)
        while (found := self._probe.stable_offsets(self._known.scope.group, [self._place])) is None:
            if time.monotonic() > end:
                self._probe.admin.list_topics(self._place[0], BRIEF_SECONDS)  # raises if no broker answers
                raise Unsettled("its offset is withheld")
            time.sleep(POLL_SECONDS)
        return found[self._place]

    def check_aborted(self) -> None:
        """Check that no aborted records of an earlier attempt are open, after the id was taken."""
        scope = self._known.scope
        if self._is_first_attempt:  # Spark also counts from the start when it repeats a stage
            self.admit(scope.topics.difference(self._known.deferred))
        else:
            self._await(Stability(self._probe, scope), BRIEF_SECONDS)

    def admit(self, topics: Collection[str]) -> None:
        """Check topics before the first record for them."""
        if deferred := set(topics).intersection(self._known.deferred):
            raise Unsettled("a destination has had no leader", deferred)
        if self._is_first_attempt and (new := frozenset(topics) - self._admitted):
            stability = Stability(self._probe, Scope(new))
            stability.look()
            # The last transaction is complete, so a marker that a leader could take is written.
            epochs = stability.epochs.items()
            stability.excuse([place for place, epoch in epochs if epoch == self._known.epochs.get(place, 0)])
            self._await(stability, self._patience)
            self._admitted |= new

    def note_ends(self, topics: Collection[str]) -> None:
        """Note where the open transaction ends, once its records and offset are acknowledged, if another follows."""
        self._last = Stability(self._probe, Scope(frozenset(topics), self._known.scope.group, frozenset([self._place])))
        self._last.note_ends()

    def await_markers(self) -> None:
        """Wait for the markers of this attempt's last transaction."""
        if self._last is not None:
            self._await(self._last, self._patience)

    def _await(self, stability: Stability, seconds: float) -> None:
        end = time.monotonic() + seconds
        while not stability.is_stable:
            stability.look()
            stability.excuse([place for place in stability.pending if place[0] in self._known.deferred])
            if not stability.is_stable:
                if time.monotonic() > end:
                    raise Unsettled(stability.describe())
                time.sleep(POLL_SECONDS)
