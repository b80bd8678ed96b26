"""An id is live in one segment at most, whatever the state has lost and wherever an import was interrupted."""

import pytest

from tests.support.stream.failpoint_places import PLACES
from tests.support.stream.indexing import instances
from tocsin.index.updates import id_search
from tocsin.stream.commit import failpoints
from tocsin.stream.state import changelog

IDS = [f"s{n}" for n in range(24)]


class Killed(Exception):
    pass


@pytest.fixture
def job(broker, tmp_path, monkeypatch):
    """A job that has loaded `IDS`. It searches its segments as it would in a large import."""
    monkeypatch.setattr(id_search, "FIXED_ROWS", 0)
    with instances(broker.bootstrap_servers, tmp_path) as (active, _):
        write_all(active, IDS, "m = 1")
        active.catch_up()
        yield active


def write_all(job, ids, text):
    for number, id_ in enumerate(ids):
        job.write(id_, text, number % 3)


def test_an_id_that_the_state_has_lost_is_still_replaced(job):
    store = job.prepared.state._store
    with store.transaction():
        before = store.fingerprint
        store.delete([b"s7"])
        store.status.fingerprint = before  # so that no comparison notices the loss
    write_all(job, IDS, "m = 2")
    job.catch_up()
    assert job.filters() == dict.fromkeys(IDS, "m = 2")


@pytest.mark.parametrize(
    "place", ["subscriptions.recording", *(place for place in PLACES if place.startswith("subscriptions"))]
)
def test_an_interrupted_import_of_old_and_new_ids_is_completed(job, monkeypatch, place):
    def reach(reached):
        if reached == place:
            raise Killed

    ids = [*IDS, "new-1", "new-2", "new-3"]
    write_all(job, ids, "m = 2")
    with monkeypatch.context() as patch:
        patch.setattr(changelog, "TRANSACTION_BYTES", 500)
        patch.setattr(failpoints, "reach", reach)
        with pytest.raises(Killed):
            job.catch_up()
    assert job.filters() in (dict.fromkeys(IDS, "m = 1"), dict.fromkeys(ids, "m = 2"))
    job.start()
    job.catch_up()
    assert job.filters() == dict.fromkeys(ids, "m = 2")
