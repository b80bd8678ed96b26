"""Holds transactional ids until their last transactions are settled."""

import math
import threading
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from weakref import WeakSet

from confluent_kafka import KafkaException

from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.common.threads import start_thread
from tocsin.stream.base.config.job_log import log_warning
from tocsin.stream.base.config.query_names import state_topic_of
from tocsin.stream.base.config.settings import Settings
from tocsin.stream.kafka import client_config, clients
from tocsin.stream.kafka.acknowledged import HANGING_SECONDS
from tocsin.stream.kafka.markers.coordinators import Coordinators
from tocsin.stream.kafka.markers.deferrals import Deferrals
from tocsin.stream.kafka.markers.inquiry import Inquiry
from tocsin.stream.kafka.markers.java_client import JavaClient, Unsupported
from tocsin.stream.kafka.markers.probe import Probe
from tocsin.stream.kafka.markers.releases import Releases
from tocsin.stream.kafka.markers.stability import Scope, Stability
from tocsin.stream.kafka.markers.task_guard import Knowledge

FIRST_PAUSE_SECONDS, LONGEST_PAUSE_SECONDS = 0.01, 0.5
"""The pause before each look is as long as the wait so far, within these limits."""

BRIEF_SECONDS, PATIENT_SECONDS = 0.1, 2.0
"""The wait before the coordinator is asked. The longer one is for a running job that would have to start a JVM."""

NOTICE_SECONDS = 5.0

HOLD_SECONDS = HANGING_SECONDS
"""By then, no other producer's transaction is waited for any more."""

RESUME_SECONDS = 30.0
"""The interval at which deferred topics are looked at."""

CLOSE_SECONDS = 5.0

_guards: WeakSet[MarkerGuard] = WeakSet()


_checks: ContextVar[tuple[Callable[[], None], ...]] = ContextVar("checks", default=())


@contextmanager
def interrupted_by(check: Callable[[], None]) -> Iterator[None]:
    """During the block, call ``check`` while a guard holds this thread, and before it takes ids after a wait.

    Threads and queries that are started in the block keep the check.
    """
    token = _checks.set((*_checks.get(), check))
    try:
        yield
    finally:
        _checks.reset(token)


def _run_checks() -> None:
    for check in _checks.get():
        check()


def describe_holds(settings: Settings) -> list[str]:
    """Return a sentence for each hold of a job in this process. Any thread may call this."""
    return [hold for guard in list(_guards) if guard.job == settings.job.name and (hold := guard.hold)]


class MarkerGuard:
    """Settles the transactions of one producer, or of a set of ids. One thread at a time may use it.

    The methods that wait raise TocsinError after `HOLD_SECONDS`.

    Parameters
    ----------
    settings
        The brokers, and the job's topics.
    name
        The id, or what the ids have in common.
    is_owner
        Whether this process uses the ids. Otherwise only records that are known to be open count as a hold.

    Attributes
    ----------
    hold
        Why the ids are held, once that has lasted a while.
    """

    def __init__(self, settings: Settings, name: str, is_owner: bool = True) -> None:
        self.job = settings.job.name
        self.hold = ""
        self._settings = settings
        self._name = name
        self._is_owner = is_owner
        self._probe = Probe(client_config.common(settings))
        self._releases = Releases.of(settings)
        self._java = JavaClient.of(settings)
        self._coordinators = Coordinators(self._java, self._probe)
        self._deferrals = Deferrals(self._probe, name, state_topic_of(settings))
        self._needs_deferrals = settings.routes
        self._resumed_at = -math.inf
        self._epochs: dict[clients.PartitionKey, int] = {}
        self._is_taken = False
        self._thread: threading.Thread | None = None
        self._error: Exception | None = None
        self._closed = threading.Event()
        _guards.add(self)

    @property
    def is_needed(self) -> bool:
        """Whether the brokers may drop markers."""
        return self._releases.may_drop_markers()

    @property
    def is_busy(self) -> bool:
        """Whether `wait` would have to wait."""
        return self._thread is not None and self._thread.is_alive()

    @property
    def deferred(self) -> frozenset[str]:
        """The topics that the ids may write to only after a `wait` for them."""
        return frozenset(self._deferrals.outcomes)

    def share(self, scope: Scope) -> Knowledge | None:
        """Return what tasks need to guard the ids, or None if they need not. Later changes show in it."""
        configuration = client_config.common(self._settings)
        return Knowledge(configuration, scope, self._epochs, self._deferrals.outcomes) if self.is_needed else None

    def take(self, names: Collection[str], scope: Scope, initialize: Callable[[], None]) -> None:
        """Settle the ids, aborting their ongoing transactions. Then ``initialize`` them, and `watch` that too."""
        began = time.monotonic()
        self.wait()
        self._start(lambda: self._settle(self._inquiry(names, scope, may_fence=True), BRIEF_SECONDS))
        self.wait()
        if time.monotonic() - began > LONGEST_PAUSE_SECONDS and self.is_needed:
            # Meanwhile a successor can have started, and a live predecessor can have committed again.
            _run_checks()
            self.watch(names, scope, may_fence=True)
            self.wait()
        initialize()
        self.watch(names, scope)

    def watch(self, names: Collection[str], scope: Scope, may_fence: bool = False) -> None:
        """Begin to settle transactions that have ended. The ids must have been settled before them."""

        def settle() -> None:
            inquiry = self._inquiry(names, scope, may_fence)
            inquiry.epochs = self._epochs.copy()
            self._settle(inquiry, BRIEF_SECONDS if self._java.is_running else PATIENT_SECONDS)
            if self._deferrals.outcomes:
                self._resume_returned()

        self._start(settle)

    def wait(self, topics: Collection[str] = ()) -> bool:
        """Wait until the ids may begin a transaction with these topics. Return whether they must be initialised."""
        self._join()
        if needed := self.deferred.intersection(topics):
            self._start(partial(self._resume, needed))
            self._join()
        is_taken, self._is_taken = self._is_taken, False
        return is_taken

    def tend(self) -> None:
        """Do for idle ids what their transactions would: raise an error, and look at deferred topics. Never wait."""
        if not self.is_busy:
            self._join()
            if self.is_needed and (self._needs_deferrals or self._is_resumption_due()):
                self._start(self._resume_returned)

    def close(self) -> None:
        """Give the last transaction a moment to settle. If that is too short, the next start does it."""
        if self._thread is not None:
            self._thread.join(CLOSE_SECONDS)
        if self.is_busy and not self._closed.is_set():
            log_warning(f"the last transaction of {self._name} may stay open until the job is started again")
        self._closed.set()
        _guards.discard(self)
        self._releases.disconnect()
        if not self.is_busy:
            self._probe.close()
        if not any(guard.is_busy for guard in list(_guards)):
            self._java.close()

    def _start(self, work: Callable[[], None]) -> None:
        def run() -> None:
            try:
                work()
            except Exception as error:  # the owner's next wait raises it
                self._error = error

        if self.is_needed:
            self._thread = start_thread("marker-guard", run)

    def _join(self) -> None:
        while self._thread is not None and self.is_busy:
            self._thread.join(LONGEST_PAUSE_SECONDS)
            if self.hold:
                _run_checks()
        if self._error is not None:
            raise self._error

    def _inquiry(self, names: Collection[str], scope: Scope, may_fence: bool = False) -> Inquiry:
        stability = Stability(self._probe, scope)
        return Inquiry(names, stability, self._coordinators, self._deferrals, self._is_destination, may_fence)

    def _is_destination(self, topic: str) -> bool:
        """Return whether producers look at a topic before they write to it, and can do without it."""
        topics, permitted = self._settings.topics, self._settings.permitted_topics
        is_forwarded_to = self._settings.job.forwards and topic in permitted.names
        is_own = topic in (topics.notifications, topics.alert_notifications, topics.unmatched)
        return (permitted.has_by_prefix(topic) or is_forwarded_to) and not is_own

    def _settle(self, inquiry: Inquiry, patience: float) -> None:
        began, obstacle, stability = time.monotonic(), "", inquiry.stability
        try:
            while self.is_needed:
                waited = time.monotonic() - began
                if self._closed.wait(min(max(waited, FIRST_PAUSE_SECONDS), LONGEST_PAUSE_SECONDS)):
                    raise TocsinError(f"the producer of {self._name} is closed")
                try:
                    if self._step(inquiry, asks=waited >= patience):
                        break
                    obstacle = ""
                except Unsupported:
                    break
                except KafkaException as error:
                    obstacle = error.args[0].str()
                except TocsinError as error:
                    obstacle = str(error)
                if waited >= NOTICE_SECONDS and (self._is_owner or stability.pending - stability.silent):
                    self.hold = self._describe(stability, obstacle)
                if waited >= HOLD_SECONDS:
                    raise TocsinError(
                        f"{self.hold}; it has waited for {HOLD_SECONDS / 60:g} minutes, so start it again"
                    )
            self._epochs |= stability.epochs
        finally:
            self._is_taken |= bool(inquiry.taken)
            self.hold = ""

    def _step(self, inquiry: Inquiry, asks: bool) -> bool:
        if self._needs_deferrals and inquiry.stability.scope.prefixed is not None:
            self._load_deferrals()
        return inquiry.look() or (asks and inquiry.advance())

    def _load_deferrals(self) -> None:
        self._deferrals.load()
        self._needs_deferrals = False

    def _is_resumption_due(self) -> bool:
        return bool(self._deferrals.outcomes) and time.monotonic() - self._resumed_at >= RESUME_SECONDS

    def _resume_returned(self) -> None:
        """Settle the deferred topics whose leaders are back, because their consumers wait for that."""
        with suppress(KafkaException):
            if self._needs_deferrals:
                self._load_deferrals()
            if self._is_resumption_due():
                self._resumed_at = time.monotonic()
                self._deferrals.renew()
                stability = Stability(self._probe, Scope(self.deferred))
                stability.look()
                self._resume(self.deferred - {topic for topic, _ in stability.silent})

    def _resume(self, topics: Collection[str]) -> None:
        by_outcomes: dict[frozendict[str, bool], set[str]] = {}
        for topic in topics:
            by_outcomes.setdefault(frozendict(self._deferrals.outcomes[topic]), set()).add(topic)
        for outcomes, own in by_outcomes.items():
            stability = Stability(self._probe, Scope(frozenset(own)))
            inquiry = Inquiry(outcomes, stability, self._coordinators, self._deferrals, outcomes=outcomes)
            self._settle(inquiry, BRIEF_SECONDS)
            clients.request_or_raise(self._settings, partial(self._deferrals.remove, own), "Read", f"{self._name}-*")

    def _describe(self, stability: Stability, obstacle: str) -> str:
        return (
            f"{self._name} begins no transaction, because Kafka may have dropped a marker of its last one "
            f"(KAFKA-20734): {stability.describe()}{obstacle and f' ({obstacle})'}; the job writes the marker once "
            f"Kafka lets it, so bring back any missing broker, and do not abort the transaction"
        )
