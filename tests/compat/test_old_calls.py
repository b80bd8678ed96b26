"""The job's classes accept the shorter constructor calls of earlier releases."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from tocsin.stream.queries.event_query import EventBatches
from tocsin.stream.state.barrier import Barrier
from tocsin.stream.state.startup.preparation import StartupState


def test_an_old_call_may_omit_a_collaborator_or_pass_none():
    barrier, required = Barrier(), [Mock() for _ in range(9)]
    batches = EventBatches(*required, None, size=None, barrier=barrier)
    assert (batches.tasks, batches.versions.wait.barrier, batches.size.limit) == (None, barrier, 20_000)
    assert replace(batches, say=print).size is batches.size
    batches.end_idle_round()
    batches.versions.subscriptions_end.assert_not_called()


def test_the_state_of_an_old_call_neither_verifies_nor_maintains():
    output = Mock()
    prepared = StartupState(Mock(), output, Mock(), Mock(), Mock(), Mock(), {})
    prepared.state.maintain({0: 10**9})
    assert (prepared.state.verify(), prepared.state.take_counts(), prepared.claim) == (0, {}, None)
    assert output.method_calls == []
    prepared.state.close()


def test_the_arguments_that_every_release_needed_are_still_required():
    with pytest.raises(TypeError, match="causality_timeout"):
        EventBatches(*[Mock() for _ in range(8)])
