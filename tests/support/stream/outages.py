"""Two hundred clients use a server while its job, and then its broker, stop and return."""

import json
import os
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from tests.support.stream.console import in_process
from tests.support.stream.served import PATIENCE
from tests.support.waiting import wait_for
from tocsin.stream.kafka.clients import BrokerMetadata

CLIENTS = 200
TIMEOUT = 2
SLACK = 8
"""How many seconds a busy machine may add to a request's time limit."""

RECORD = {"filter": "a = 1"}
NEED_BROKERS = (
    ("PUT", "/api/subscriptions/new", RECORD),
    ("DELETE", "/api/subscriptions/old", None),
    ("GET", "/api/subscriptions/first", None),
    ("GET", "/api/subscriptions", None),
    ("GET", "/api/dead-letters", None),
    ("POST", "/api/explain", {"subscription": "first", "event": {"a": 1}}),
)
MIX = (*NEED_BROKERS, ("POST", "/api/preview", RECORD), ("GET", "/api/status", None))


@contextmanager
def killed(broker):
    broker.kill()
    yield
    broker.start()


@contextmanager
def frozen(broker):
    os.kill(broker.pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(broker.pid, signal.SIGCONT)


def check_job_outage(api, job):
    """``job`` is running. It has ``settings``, ``start`` and ``stop``."""
    assert api("PUT", "/api/subscriptions/first?timeout=120", RECORD).status == 200
    assert exit_code_of_status(job.settings) == 0
    job.stop()
    with ThreadPoolExecutor(CLIENTS) as pool, BrokerMetadata(job.settings) as ends:

        def count_sent():
            return sum(ends.of(job.settings.topics.subscriptions).values())

        # The job rejects every tenth, because the topic is not one of its outputs.
        records = [RECORD | ({} if number % 10 else {"topic": "other"}) for number in range(CLIENTS)]
        before = count_sent()
        waiting = [pool.submit(api, "PUT", f"/api/subscriptions/s{n}?timeout=120", r) for n, r in enumerate(records)]
        wait_for(lambda: count_sent() == before + CLIENTS, PATIENCE, "some changes are waiting for others")
        for path in ("/", "/healthz", "/api/subscriptions/first?timeout=60", "/api/dead-letters?timeout=60"):
            assert api("GET", path).status == 200
        assert timed(api, "PUT", "/api/subscriptions/late", RECORD).error == (504, "timeout")
        assert api("GET", "/api/status").body["state"] == "not running"
        assert exit_code_of_status(job.settings) == 3
        assert not any(request.done() for request in waiting)
        job.start()
        assert [request.result().status for request in waiting] == [422 if "topic" in r else 200 for r in records]
    assert len(api("GET", "/api/subscriptions?after=s&limit=1000").body["subscriptions"]) == CLIENTS * 9 // 10


def check_broker_outage(api, settings, outage):
    """Run this after `check_job_outage`. ``outage`` is a context manager, in which the broker does not answer."""
    with api.events("timeout=60") as events, _traffic(api), outage:
        with ThreadPoolExecutor(len(NEED_BROKERS)) as pool:
            refused = [pool.submit(timed, api, *request) for request in NEED_BROKERS]
            assert api("GET", "/").status == 200
        assert {request.result().error for request in refused} == {(503, "unavailable")}
        kind, error = next(events)
        assert (kind, error["code"], list(events)) == ("error", "unavailable", [])
        assert timed(api, "GET", "/api/notifications", None).error == (503, "unavailable")
        status = api("GET", "/api/status?timeout=60").body
        assert (status["ready"], status["alive"]) == (False, False)
        assert "Kafka does not answer" in status["state"]
        assert exit_code_of_status(settings) == 3

    wait_for(lambda: api("GET", "/api/status?timeout=60").body["ready"], PATIENCE, "the status did not recover")
    with api.events("timeout=60"), ThreadPoolExecutor(CLIENTS) as pool:
        requests = (MIX[number % len(MIX)] for number in range(CLIENTS))
        replies = list(pool.map(lambda request: api(request[0], f"{request[1]}?timeout=120", request[2]), requests))
    assert [reply.body for reply in replies if reply.status != 200] == []


def timed(api, method, path, body):
    began = time.monotonic()
    reply = api(method, f"{path}?timeout={TIMEOUT}", body)
    assert time.monotonic() - began < TIMEOUT + SLACK, f"{method} {path} exceeded its time limit"
    return reply


def exit_code_of_status(settings):
    job, servers = settings.job, settings.kafka.bootstrap_servers
    values = {"job.name": job.name, "job.index_dir": job.index_dir, "kafka.bootstrap_servers": servers}
    result = in_process("status", "--json", *(f"--set={name}={value}" for name, value in values.items()))
    assert json.loads(result.stdout)["job"] == job.name
    return result.exit_code


@contextmanager
def _traffic(api):
    """Keep all clients sending requests, each of which must end in time."""
    done = threading.Event()

    def run(number):
        while not done.wait(number / CLIENTS * TIMEOUT):
            assert timed(api, *MIX[number % len(MIX)]).status in (200, 503, 504)

    with ThreadPoolExecutor(CLIENTS) as pool:
        clients = [pool.submit(run, number) for number in range(CLIENTS)]
        try:
            yield
        finally:
            done.set()
    for client in clients:
        client.result()
