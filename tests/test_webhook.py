"""The webhook recipe delivers each committed notification in order, through failures and a restart."""

import os
import subprocess
import sys
import threading
import uuid
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import SimpleNamespace

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

from deploy import webhook
from tests.support.waiting import wait_for

RECIPE = Path(__file__).parents[1] / "deploy" / "webhook.py"
DISCONNECT, HANG = 0, 1


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        failures = self.server.failures.get(body)
        status = failures.pop(0) if failures else 204
        self.server.requests.append((body, self.headers["Idempotency-Key"], status))
        if status == HANG:
            self.server.released.wait()
        elif status != DISCONNECT:
            self.send_response(status)
            self.send_header("Location", "/")
            if self.server.retry_after:
                self.send_header("Retry-After", self.server.retry_after.pop(0))
            self.end_headers()

    def do_GET(self):
        self.send_response(200)
        self.end_headers()

    def log_message(self, *args):
        pass


@contextmanager
def running(*arguments):
    process = subprocess.Popen([sys.executable, RECIPE, *arguments], env=os.environ | {"no_proxy": "*"})
    try:
        yield
        process.terminate()
        assert process.wait(120) == 0
    finally:
        process.kill()
        process.wait()


@contextmanager
def receiving(failures, retry_after=()):
    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        server.requests, server.failures, server.released = [], failures, threading.Event()
        server.retry_after = list(retry_after)
        server.url = f"http://127.0.0.1:{server.server_port}/"
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield server
        finally:
            server.released.set()
            server.shutdown()


def accepted(server):
    return [body for body, _, status in server.requests if status == 204]


def new_topic(broker, partitions):
    topic, client = f"hooks-{uuid.uuid4().hex}", {"bootstrap.servers": broker.bootstrap_servers}
    admin = AdminClient(client)
    admin.create_topics([NewTopic(topic, partitions)])[topic].result(120)
    return topic, client, admin


def send(client, topic, partition, values):
    producer = Producer(client)
    for value in values:
        producer.produce(topic, value, partition=partition)
    assert producer.flush(120) == 0


@pytest.mark.parametrize(
    ("header", "seconds"),
    [
        ("120", 120),
        ("Thu, 01 Jan 1970 00:03:00 GMT", 80),
        ("Thu, 01 Jan 1970 00:01:00 GMT", 0),
        ("9" * 400, 3600),
        *((invalid, 0) for invalid in ("", "soon", "-5", "nan", "Thu, 01 Jan 99999 00:00:00 GMT")),
    ],
)
def test_retry_after_is_a_number_or_a_date(monkeypatch, header, seconds):
    monkeypatch.setattr(webhook, "time", SimpleNamespace(time=lambda: 100))
    assert webhook.parse_retry_after(header) == seconds


def test_a_retry_waits_for_the_longer_of_the_backoff_and_retry_after(broker, monkeypatch):
    topic, client, _ = new_topic(broker, 1)
    send(client, topic, 0, [b"1"])
    waits, handlers, run = [], [], webhook.Retry.run

    def run_without_waiting(retry):
        retry._cancelled.wait = waits.append
        run(retry)
        handlers[0](0, None)

    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setattr(webhook.signal, "signal", lambda _, handler: handlers.append(handler))
    monkeypatch.setattr(webhook.Retry, "run", run_without_waiting)
    with receiving({b"1": [429, 503, 503, 500]}, retry_after=["70", "90", "1"]) as server:
        webhook.main(broker.bootstrap_servers, topic, server.url)
    assert (waits, accepted(server)) == ([70, 90, 2, 4], [b"1"])


def test_a_rejected_notification_holds_up_only_its_own_partition(broker):
    topic, client, _ = new_topic(broker, 2)
    held, others = [b"bad", b"after", b"last"], [b"%d" % n for n in range(50)]
    send(client, topic, 0, held)
    with receiving({b"bad": [400, HANG, 400]}) as server, running(broker.bootstrap_servers, topic, server.url):
        wait_for(lambda: len(server.requests) == 2, 180, "the notification was not retried")
        send(client, topic, 1, others)
        wait_for(lambda: len(accepted(server)) >= len(others), 180, "the other partition is held up")
        assert server.failures[b"bad"] == [400], "the other partition waited for the request that hangs"
        server.released.set()
        wait_for(lambda: b"last" in accepted(server), 180, "the partition was not resumed")
    assert accepted(server) == others + held


@pytest.mark.exhaustive
def test_a_recreated_topic_gives_new_keys(broker):
    topic, client, admin = new_topic(broker, 1)
    with receiving({}) as server:
        for count in (1, 2):
            send(client, topic, 0, [b"same"])
            with running(broker.bootstrap_servers, topic, server.url):
                wait_for(lambda count=count: len(server.requests) == count, 180, "nothing was delivered")
            admin.delete_topics([topic])[topic].result(120)
            admin.create_topics([NewTopic(topic, 1)])[topic].result(120)
    first, second = (key for _, key, _ in server.requests)
    assert first != second
    assert first.split("/")[:3] == second.split("/")[:3]


def test_each_committed_notification_arrives_through_retries_and_a_restart(broker):
    topic, client, _ = new_topic(broker, 1)
    producer = Producer(client | {"transactional.id": topic})
    producer.init_transactions(120)
    for values, end in (([b"aborted"], producer.abort_transaction), ([b"1", b"2", b"3"], producer.commit_transaction)):
        producer.begin_transaction()
        for value in values:
            producer.produce(topic, value)
        producer.flush(120)
        end(120)

    with receiving({b"1": [503, DISCONNECT], b"2": [302, 429], b"3": [500] * 100}) as server:
        arguments = broker.bootstrap_servers, topic, server.url
        with running(*arguments):
            wait_for(lambda: len(server.failures[b"3"]) < 100, 180, "the third notification was not tried")
        server.failures.clear()
        with running(*arguments):
            wait_for(lambda: server.requests[-1][::2] == (b"3", 204), 180, "the third was not delivered")

    assert accepted(server) == [b"1", b"2", b"3"]
    assert [status for _, _, status in server.requests[:6]] == [503, DISCONNECT, 204, 302, 429, 204]
    keys = {(body, key) for body, key, _ in server.requests}
    assert len(keys) == len({key for _, key in keys}) == 3
