"""Clients take turns with a transactional id."""

import threading
from concurrent.futures import ThreadPoolExecutor, wait
from types import SimpleNamespace

import pytest

import tocsin
from tocsin.stream.apps.client.writing import turns
from tocsin.stream.apps.client.writing.transaction import Fenced, Transactions, Write
from tocsin.stream.base.common import deadline
from tocsin.stream.base.config.settings import load_settings


@pytest.fixture
def calls(job, client):
    """A call for each way to take a turn. It returns whether it has had its effect."""
    job.write("s", "a = 1")
    job.write("rejected", "a = 1 and b = 2")
    job.start(**{"limits.leaves": 1})
    job.catch_up()
    letters = client.dead_letters()
    return {
        "prefix": lambda: client.replace({"team/a": "a = 1"}, prefix="team/", wait=False).added == 1,
        "all": lambda: client.replace({"a": "a = 1"}, wait=False).added == 1,
        "edit": lambda: client.pause("s").offset >= 0,
        "replay": lambda: client.replay(letters).sent == letters,
    }


WAYS = [("prefix", "import"), ("all", "import"), ("edit", "edit"), ("replay", "replay")]


@pytest.mark.parametrize(("way", "purpose"), WAYS)
def test_a_client_waits_for_a_slow_transaction_and_both_commit(client, calls, monkeypatch, way, purpose):
    monkeypatch.setattr(turns, "QUIET_SECONDS", 0.2)
    slow, logged = Transactions(client.connection, purpose), threading.Event()
    client.connection.log = lambda message: "another writer's transaction" in message and logged.set()
    with ThreadPoolExecutor(1) as pool:
        with slow.transaction():
            slow.send([Write(b"slow", None, [])])
            call = pool.submit(calls[way])
            assert logged.wait(30)
            assert wait([call], 0.5).not_done
        assert call.result()


@pytest.mark.parametrize(("way", "purpose"), WAYS)
def test_a_client_that_loses_the_id_before_it_sends_tries_again(client, calls, monkeypatch, way, purpose):
    send = Transactions.send

    def lose_the_id_and_send(transactions, writes):
        monkeypatch.undo()
        Transactions(client.connection, purpose)
        send(transactions, writes)

    monkeypatch.setattr(Transactions, "send", lose_the_id_and_send)
    assert calls[way]()


def test_a_producer_that_always_has_a_transaction_open_does_not_hold_a_client_up(job, client, monkeypatch):
    monkeypatch.setattr(turns, "QUIET_SECONDS", 0.2)
    job.configure(**{"job.transaction_timeout_ms": 900_000})
    feeds, stop = [Transactions(client.connection, f"feed{n}") for n in range(2)], threading.Event()

    def overlap():
        transactions = []
        while not stop.is_set():
            feeds.reverse()
            transactions.append(feeds[0].transaction())
            transactions[-1].__enter__()
            feeds[0].send([Write(b"feed", None, [])])
            if len(transactions) == 2:
                transactions.pop(0).__exit__(None, None, None)
                has_begun.set()
        transactions.pop().__exit__(None, None, None)

    has_begun = threading.Event()
    with ThreadPoolExecutor(2) as pool, tocsin.Client(settings=job.settings) as patient:
        feeding = pool.submit(overlap)
        try:
            assert has_begun.wait(60)
            assert pool.submit(turns.take_turn, patient.connection, "edit", lambda _: "done").result(120) == "done"
        finally:
            stop.set()
        feeding.result()


def test_a_cancelled_call_stops_waiting_and_spares_the_transaction(client, monkeypatch):
    monkeypatch.setattr(turns, "QUIET_SECONDS", 0.2)
    slow, lifetime = Transactions(client.connection, "import"), deadline.Deadline()
    client.connection.log = lambda _: lifetime.expire()
    with slow.transaction():
        slow.send([Write(b"slow", None, [])])
        with deadline.within(600, lifetime), pytest.raises(tocsin.RetriableError, match="is still open"):
            client.replace({"a": "a = 1"}, wait=False)


def test_a_transaction_that_has_outlasted_its_timeout_is_not_repeated(job):
    job.configure(**{"job.transaction_timeout_ms": 3000})

    def hang(transactions):
        with transactions.transaction():
            transactions.send([Write(b"slow", None, [])])
            turns.take_turn(client.connection, "import", lambda _: None)

    with tocsin.Client(settings=job.settings) as client, pytest.raises(tocsin.RetriableError) as caught:
        turns.take_turn(client.connection, "import", hang)
    assert "it took longer than job.transaction_timeout_ms" in str(caught.value)
    assert not isinstance(caught.value, Fenced)


@pytest.mark.parametrize("init_seconds", [0.0, 0.6, 5.0])
def test_a_fenced_client_pauses_for_as_long_as_its_rival_needs_to_take_the_id(monkeypatch, init_seconds):
    pauses = []
    monkeypatch.setattr(turns, "Transactions", lambda *_: SimpleNamespace(init_seconds=init_seconds))
    monkeypatch.setattr(turns, "time", SimpleNamespace(monotonic=lambda: 0, sleep=pauses.append))

    def attempt(transactions):
        if len(pauses) < 20:
            raise Fenced("aborted")
        return "done"

    assert turns.take_turn(SimpleNamespace(settings=load_settings(None, [], {})), "edit", attempt) == "done"
    assert max(init_seconds, turns.PAUSE_SECONDS) <= min(pauses)
    assert max(pauses) <= 3 * max(init_seconds, turns.MAX_PAUSE_SECONDS)
