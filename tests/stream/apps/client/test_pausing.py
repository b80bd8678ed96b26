"""Pausing and resuming change one field, and never undo another change."""

import gc
import weakref
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import numpy as np
import pytest
from msgspec.structs import replace

import tocsin
from tocsin.index.segments import segment
from tocsin.stream.apps.client.writing.transaction import Fenced, Transactions, Write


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
    with pytest.raises(tocsin.ConflictError, match="has not read an earlier change of 's'"):
        client.resume("s", timeout=0)
    while_indexing(client.resume, "s", wait=True, timeout=150)
    assert client.get("s") == tocsin.Subscription("s", "a = 2")


@pytest.mark.parametrize("is_open", [False, True], ids=["before the first lookup", "after it"])
def test_damage_in_the_index_is_neither_shown_nor_written(job, client, monkeypatch, is_open):
    monkeypatch.setattr(segment, "VERIFY_LIMIT", 0)  # as for a large file
    wanted = tocsin.Subscription("t", "a = 2", labels={"tenant": "tenant.b"})
    client.subscribe("t", "a = 2", labels=wanted.labels)
    job.catch_up()
    assert not is_open or client.get("t") == wanted
    (file,) = [file for file in Path(job.index).rglob("*.seg") if b"tenant.b" in file.read_bytes()]
    np.memmap(file, np.uint8, "r+")[file.read_bytes().index(b"tenant.b") + 7] ^= 1
    with pytest.warns(UserWarning, match="is damaged.*restart the job"):
        assert client.get("t") == wanted
    with pytest.warns(UserWarning, match="is damaged"):
        client.pause("t")
    job.rebuild()
    job.catch_up()
    assert client.get("t") == replace(wanted, paused=True)


def test_damage_in_the_copy_of_the_state_is_not_written(job, tmp_path):
    elsewhere = replace(job.settings, job=replace(job.settings.job, index_dir=str(tmp_path / "elsewhere")))
    with tocsin.Client(settings=elsewhere) as client:
        before = client.get("s")
        copy = client._gateway._catalog._copy._db
        ((entry,),) = copy.execute("SELECT entry FROM entries")
        copy.execute("UPDATE entries SET entry = ?", [entry.replace(b"ops", b"opr")])
        with pytest.raises(tocsin.TocsinError, match="was damaged; try again"):
            client.pause("s")
        assert client.get("s") == before


def test_a_removal_that_arrives_during_a_pause_is_not_undone(job, client, monkeypatch):
    send = Transactions.send
    monkeypatch.setattr(Transactions, "send", lambda *arguments: client.unsubscribe("s") and send(*arguments))
    with pytest.raises(tocsin.ConflictError, match="was written meanwhile"):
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


def test_four_clients_pause_different_ids_at_once(job, client):
    def pause(ids):
        with tocsin.Client(settings=job.settings) as own:
            for id_ in ids:
                own.pause(id_)

    shares = [[f"{owner}/{n}" for n in range(10)] for owner in range(4)]
    for ids in shares:
        for id_ in ids:
            client.subscribe(id_, "a = 1")
    job.catch_up()
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(pause, shares))
    job.catch_up()
    assert [one.id for one in client.subscriptions() if not one.paused] == ["s"]


@pytest.mark.parametrize("is_sending", [False, True])
def test_a_pause_is_repeated_if_another_client_aborts_it(job, client, monkeypatch, is_sending):
    send = Transactions.send

    def send_and_lose_the_id(transactions, writes):
        monkeypatch.undo()
        send(transactions, writes)
        Transactions(client.connection, "edit")
        if is_sending:
            send(transactions, writes)

    monkeypatch.setattr(Transactions, "send", send_and_lose_the_id)
    client.pause("s")
    job.catch_up()
    assert client.get("s").paused


@pytest.mark.parametrize("later_records", [0, 3, 50_000])
def test_a_fenced_producer_is_released(client, later_records):
    def lose_the_id():
        transactions, write = Transactions(client.connection, "edit"), Write(b"s", None, [])
        references.append(weakref.ref(transactions._producer))
        with transactions.transaction():
            transactions.send([write])
            Transactions(client.connection, "edit")
            transactions.send([write] * later_records)

    references = []
    with pytest.raises(Fenced):
        lose_the_id()
    gc.collect()
    assert references[0]() is None
