"""A change with If-Match or If-None-Match never undoes another one."""

import pytest

from tests.support.stream.indexing import Indexing
from tests.support.stream.served import served
from tocsin.stream.apps.client.writing.transaction import Transactions

PATH = "/api/subscription?id=s"
RECORD = {
    "filter": "b in (2,1.0)^2 and not a=1",
    "labels": {"z": "1", "a": "2"},
    "not_after": "2099-01-01T01:00:00+01:00",
    "alert": {"cooldown": "60s", "per": "k"},
    "scope": "true",
}
FAILED = 412, "request.precondition"


@pytest.fixture
def job(broker, tmp_path):
    job = Indexing(broker.bootstrap_servers, tmp_path)
    job.start()
    yield job
    job.stop()


@pytest.fixture
def api(job):
    with served(job.settings) as api:
        yield api


@pytest.fixture
def change(job, api):
    def send(method, body=None, **headers):
        reply = api(method, f"{PATH}&wait=false", body, **headers)
        job.catch_up()
        return reply

    return send


def test_each_change_needs_the_present_tag_and_returns_the_next(job, api, change):
    assert change("PUT", RECORD, If_Match="*").error == FAILED
    first = change("PUT", RECORD, If_None_Match="*").headers["ETag"]
    found = api("GET", PATH)
    assert first == found.headers["ETag"] == api("GET", "/api/subscriptions").body["subscriptions"][0]["etag"]
    assert change("PUT", found.body, If_Match=f'"other", {first}').headers["ETag"] == first
    second = change("PATCH", {"paused": True}, If_Match=first).headers["ETag"]
    assert first != second == api("GET", PATH).body["etag"]
    for method, body in (("PUT", RECORD), ("PATCH", {"paused": False}), ("DELETE", None)):
        assert change(method, body, If_Match=first).error == change(method, body, If_None_Match="*").error == FAILED
        for malformed in ("", second.strip('"')):
            assert change(method, body, If_Match=malformed).error == (422, "request.invalid")
    assert change("DELETE", If_Match=second).status == 200
    assert job.filters() == {}


def test_a_write_between_the_check_and_the_commit_is_not_undone(job, change, monkeypatch):
    tag, send = change("PUT", {"filter": "a = 1"}).headers["ETag"], Transactions.send
    monkeypatch.setattr(Transactions, "send", lambda self, writes: job.write("s", "a = 2") or send(self, writes))
    assert "written meanwhile" in change("PUT", {"filter": "a = 3"}, If_Match=tag).body["message"]
    assert "a = 3" not in job.filters().values()
