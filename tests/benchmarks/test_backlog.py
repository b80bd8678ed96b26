"""The job and its peer take turns, and neither runs during the other's turn."""

import subprocess
import sys
from types import SimpleNamespace

import psutil
import pytest

from benchmarks.backlog.run import _parse_options, group_contenders
from benchmarks.backlog.streams_peer import _count_conditions
from benchmarks.harness import flights
from tests.support.waiting import wait_for
from tocsin import Matcher


@pytest.fixture
def trials(monkeypatch):
    """Two sleeping processes, each with a job that consists of it."""
    monkeypatch.setattr(flights, "REST_SECONDS", 0)
    sleepers = [psutil.Popen([sys.executable, "-c", "input()"], stdin=subprocess.PIPE) for _ in range(2)]
    yield {one: SimpleNamespace(job=SimpleNamespace(members=[one].copy)) for one in sleepers}
    for sleeper in sleepers:
        sleeper.kill()
        sleeper.communicate()


def find_running(trials):
    return [one for one in trials if one.status() != psutil.STATUS_STOPPED]


@pytest.mark.parametrize(
    ("contenders", "groups"),
    [
        (["streams", "driver", "auto"], [["streams", "driver"], ["auto"]]),
        (["empty", "0.7.0", "tasks", "streams"], [["streams", "0.7.0"], ["tasks"]]),
        (["driver", "auto"], [["driver"], ["auto"]]),
        (["streams"], [["streams"]]),
        (["empty"], []),
    ],
)
def test_the_peer_is_paired_with_the_first_job(contenders, groups):
    assert group_contenders(contenders) == groups


def test_by_default_the_peer_is_paired_with_the_default_job():
    assert group_contenders(_parse_options([]).contenders)[0] == ["streams", "auto"]


@pytest.mark.parametrize(
    "pattern", [{"a": [1], "b": [2]}, {"a": [1], "o": {"c": [3]}}, {"a": [1], "o": {"c": [3], "d": [4]}}]
)
def test_the_peer_gives_a_pattern_the_score_of_the_job(pattern):
    matcher = Matcher()
    matcher.add_many({"s": {"event_pattern": pattern}})
    [match] = matcher.match({"a": 1, "b": 2, "o": {"c": 3, "d": 4}})
    assert _count_conditions(pattern) == match.score


def test_only_one_contender_runs_in_each_turn(trials):
    turns = []

    def step(own):
        wait_for(lambda: find_running(trials) == [own], 30)
        turns.append(own)

    flights.take_turns(trials, 2, step)
    assert turns == [*trials, *trials]
    assert find_running(trials) == list(trials)


def test_an_interrupted_turn_leaves_no_contender_suspended(trials):
    def step(own):
        wait_for(lambda: find_running(trials) == [own], 30)
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        flights.take_turns(trials, 2, step)
    assert find_running(trials) == list(trials)
