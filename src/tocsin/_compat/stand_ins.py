"""The collaborators that `tocsin._compat.old_calls` supplies. Each leaves out a feature that the caller predates."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from types import SimpleNamespace
from typing import Any

from tocsin.stream.base.common.offsets import SourceTopics
from tocsin.stream.kafka.formats.batch_time import BatchTime
from tocsin.stream.queries.batch_size import BatchSize
from tocsin.stream.queries.index_versions import FullWait, IndexVersions, LocalPins
from tocsin.stream.queries.tuner import Tuner
from tocsin.stream.state.barrier import Barrier
from tocsin.stream.state.changelog import Changelog
from tocsin.stream.state.store import StateStore
from tocsin.stream.state.subscription_state import SubscriptionState

Arguments = Mapping[str, Any]


def _ignore(*_: object) -> None:
    pass


class _NoAlerts:
    """An `AlertFeed` without an alert log."""

    delays = SimpleNamespace(describe=list)
    await_stage = check = end_round = record_changes = _ignore

    def round(self, is_full: bool) -> AbstractContextManager[None]:
        return nullcontext()

    def idle(self) -> AbstractContextManager[bool]:
        return nullcontext(False)

    def time_batch(self, start: object, end: object) -> BatchTime:
        return BatchTime.present()

    def marker_rows(self, end: object) -> list[Any]:
        return []


class _NoLog:
    """A `MatchRecorder`, `FindingLog` or `RetentionLog` that keeps nothing."""

    record = write = _ignore


class _NoRecentRecords:
    """`RecentRecords` that leave all records to Spark."""

    batch_records = 0
    close = end = read = _ignore


def _state_in_memory(output: Any, writer: Any) -> SubscriptionState:
    changelog = Changelog(output, enabled=False)
    return SubscriptionState(StateStore(None), changelog, writer)


def _for_event_batches(given: Arguments) -> Arguments:
    logs = dict.fromkeys(("counts", "findings", "retention"), _NoLog())
    versions = given.get("versions") or _local_versions(given)
    topics = SourceTopics.of(str(getattr(given["task"], "topic", "")))
    tuner = Tuner(topics, given.get("size") or BatchSize(), given["say"], tasks_commit=given.get("tasks") is not None)
    return {"tuner": tuner, "versions": versions, "alerts": _NoAlerts(), "tasks": None, **logs}


def _local_versions(given: Arguments) -> IndexVersions:
    if missing := [name for name in ("subscriptions_end", "causality_timeout") if name not in given]:
        raise TypeError(f"missing a required argument: {missing[0]!r}")
    wait = FullWait(given["progress"], given.get("barrier") or Barrier(), given["causality_timeout"], given["say"])
    pins = LocalPins(getattr(given["task"], "index", ""), given["checkpoint"])
    return IndexVersions(given["progress"], given["subscriptions_end"], wait, pins)


def _for_subscription_batches(given: Arguments) -> Arguments:
    state = given.get("state") or _state_in_memory(given["output"], given["writer"])
    return {"state": state, "recent": _NoRecentRecords(), "wait_limit": None, "driver_spool": ""}


def _for_query_plans(given: Arguments) -> Arguments:
    return {"counts": _NoLog(), "alerts": _NoAlerts(), "pin": None}


def _for_supervisor(given: Arguments) -> Arguments:
    return {"alerts": _NoAlerts(), "owner": "", "pin": None}


def _for_startup_state(given: Arguments) -> Arguments:
    state = given.get("state") or _state_in_memory(given["subscriptions_output"], given["writer"])
    return {"state": state, "claim": None, "alert_log": SimpleNamespace(topic=None), "owner": ""}


STAND_INS: dict[str, Callable[[Arguments], Arguments]] = {
    "EventBatches": _for_event_batches,
    "SubscriptionBatches": _for_subscription_batches,
    "QueryPlans": _for_query_plans,
    "Supervisor": _for_supervisor,
    "StartupState": _for_startup_state,
}
"""By class: returns the optional arguments, given those of the call."""
