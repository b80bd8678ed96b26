"""The job says once that the slow path dominates a backlog."""

import pytest

from tocsin.stream.queries.advice import SlowPathAdvice
from tocsin.stream.tasks.rows import Counts


@pytest.mark.parametrize(("is_backlog", "slow", "lines"), [(True, 500, 1), (True, 20, 0), (False, 1000, 0)])
def test_only_a_backlog_with_many_slow_events_is_reported(is_backlog, slow, lines):
    logged = []
    advice = SlowPathAdvice(logged.append)
    for _ in range(10):
        advice.observe(is_backlog, Counts(records=1000, slow_events=slow))
    assert len(logged) == lines
    assert all("50% of the events" in line and "docs/avro-protobuf.md" in line for line in logged)
