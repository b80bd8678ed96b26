"""A check survives its own errors, and no other check can hold it up."""

import socket
import threading
from types import SimpleNamespace

import msgspec

from tests.support.waiting import wait_for
from tocsin.stream.base.common.threads import polling
from tocsin.stream.base.config.settings import Settings
from tocsin.stream.driver.blockage_watch import BlockageWatch
from tocsin.stream.kafka import client_config
from tocsin.stream.kafka.token_callback import TokenCallback
from tocsin.stream.monitoring.endpoint import JobState
from tocsin.stream.monitoring.instruments import Instruments

PATIENCE = 30


def test_a_failing_check_is_repeated_until_its_block_ends():
    threads = []

    def fail():
        threads.append(threading.current_thread())
        raise OSError

    with polling("failing", fail, 0.001):
        wait_for(lambda: len(threads) > 1, PATIENCE)
    [thread] = set(threads)
    thread.join(PATIENCE)
    assert not thread.is_alive()


def test_a_hanging_token_callback_delays_neither_another_check_nor_the_end_of_the_block(monkeypatch):
    asking, released, polls = threading.Event(), threading.Event(), []

    def fetch_token(*_):
        asking.set()
        released.wait()
        return "token", 2**32

    monkeypatch.setattr(TokenCallback, "__call__", fetch_token)
    monkeypatch.setattr(client_config, "REQUEST_SECONDS", 0.05)
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER", "oauth_cb": "tokens:fetch"}
    with socket.create_server(("127.0.0.1", 0)) as silent:
        kafka = {"bootstrap_servers": f"127.0.0.1:{silent.getsockname()[1]}", "client": login}
        settings = msgspec.convert({"kafka": kafka, "job": {"emit": "forward"}}, Settings)
        state = JobState("job", "0", Instruments("job"))
        watch = BlockageWatch(SimpleNamespace(settings=settings, state=state, log=print))
        try:
            with polling("blockages", watch.poll, 0.001), polling("work", lambda: polls.append(None), 0.001):
                assert asking.wait(PATIENCE)
                [blocked] = [thread for thread in threading.enumerate() if thread.name == "tocsin-blockages"]
                before = len(polls)
                wait_for(lambda: len(polls) > before + 1, PATIENCE)
        finally:
            released.set()
        blocked.join(PATIENCE)
