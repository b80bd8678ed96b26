"""An instance can step down or stop while a micro-batch of subscriptions holds the state."""

import threading
from contextlib import ExitStack
from unittest import mock

import pytest

from tocsin.stream.commit.progress import IndexProgress
from tocsin.stream.driver import auditor
from tocsin.stream.state.store import StateStore
from tocsin.stream.state.subscription_state import SubscriptionState


@pytest.mark.parametrize("has_begun", [False, True])
def test_the_auditor_ends_while_it_waits_for_a_blocked_micro_batch(has_begun, monkeypatch):
    monkeypatch.setattr(auditor, "INTERVAL_SECONDS", 0.0)
    state = SubscriptionState(StateStore(None), *(mock.Mock() for _ in range(7)))
    progress, recorded, blocked, running = IndexProgress(0, {}), threading.Event(), threading.Event(), ExitStack()

    def record(_):
        recorded.set()
        blocked.wait()

    if has_begun:
        running.enter_context(auditor.Auditor(state, progress, record))
        assert recorded.wait(10)
    with state._lock:
        blocked.set()
        if not has_begun:
            running.enter_context(auditor.Auditor(state, progress, record))
        leaving = threading.Timer(0.2, running.close)
        leaving.start()
        leaving.join(5)
        assert not leaving.is_alive()
    assert progress.steps == 0  # waiting must not hide the stall
