"""Pausing and resuming change one field, and never undo another change."""

import pytest
from msgspec.structs import replace

import tocsin
from tocsin.stream.client.transaction import Transactions


@pytest.fixture(autouse=True)
def subscribed(job, client):
    client.subscribe("s", "a = 1", priority=2, labels={"desk": "ops"}, alert={"cooldown": "1m"})
    job.start()
    job.catch_up()


def test_a_pause_keeps_the_other_fields_and_waits_for_an_unread_update(job, client, while_indexing):
    before = client.get("s")
    while_indexing(client.pause, "s", wait=True, timeout=150)
    assert client.get("s") == replace(before, paused=True)

    client.subscribe("s", "a = 2", paused=True)
    with pytest.raises(tocsin.TocsinError, match="has not read an earlier change of 's'"):
        client.resume("s", timeout=0)
    while_indexing(client.resume, "s", wait=True, timeout=150)
    assert client.get("s") == tocsin.Subscription("s", "a = 2")


def test_a_removal_that_arrives_during_a_pause_is_not_undone(job, client, monkeypatch):
    send = Transactions.send
    monkeypatch.setattr(Transactions, "send", lambda *arguments: client.unsubscribe("s") and send(*arguments))
    with pytest.raises(tocsin.TocsinError, match="was written meanwhile"):
        client.pause("s")
    job.catch_up()
    assert client.get("s") is None


def test_a_filter_whose_tree_exceeds_the_record_limit_is_paused_as_text(job, client):
    client.subscribe("s", " and ".join(f"a{n} = 1" for n in range(40)))
    job.catch_up()
    before = client.get("s")
    with tocsin.Client(settings=replace(job.settings, limits=replace(job.settings.limits, record_bytes=1000))) as small:
        small.pause("s")
    job.catch_up()
    assert client.get("s") == replace(before, paused=True)
