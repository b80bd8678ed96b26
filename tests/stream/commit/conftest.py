"""A job whose tasks run in the test's process."""

from contextlib import closing

import pytest

from tests.support.stream.committing_tasks import Job
from tests.support.stream.shard_workload import index_of
from tocsin.stream.commit import failpoints
from tocsin.stream.queries import worker_pass


@pytest.fixture(scope="session")
def indexes(tmp_path_factory):
    return {shards: index_of(tmp_path_factory.mktemp("index"), shards) for shards in (1, 2)}


@pytest.fixture
def job(broker, tmp_path, indexes, monkeypatch):
    monkeypatch.setattr(worker_pass, "FIRST_PAUSE_SECONDS", 0.001)
    with closing(Job(broker.bootstrap_servers, tmp_path, indexes)) as job:
        yield job


@pytest.fixture
def at(monkeypatch):
    """Arm a failpoint with a function, which runs once while the task waits."""
    armed = {}
    monkeypatch.setattr(failpoints, "reach", lambda place: armed.pop(place, lambda: None)())
    yield armed.__setitem__
    assert not armed
