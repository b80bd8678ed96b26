"""The webhook recipe delivers each committed notification in order, through failures and a restart."""

import os
import subprocess
import sys
import threading
import uuid
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

from tests.support.waiting import wait_for

RECIPE = Path(__file__).parents[1] / "deploy" / "webhook.py"
DISCONNECT = 0


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        failures = self.server.failures.get(body)
        status = failures.pop(0) if failures else 204
        self.server.requests.append((body, self.headers["Idempotency-Key"], status))
        if status != DISCONNECT:
            self.send_response(status)
            self.send_header("Location", "/")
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


@pytest.mark.exhaustive
def test_each_committed_notification_arrives_through_retries_and_a_restart(broker):
    topic, client = f"hooks-{uuid.uuid4().hex}", {"bootstrap.servers": broker.bootstrap_servers}
    admin = AdminClient(client)
    admin.create_topics([NewTopic(topic, 1)])[topic].result(120)
    producer = Producer(client | {"transactional.id": topic})
    producer.init_transactions(120)
    for values, end in (([b"aborted"], producer.abort_transaction), ([b"1", b"2", b"3"], producer.commit_transaction)):
        producer.begin_transaction()
        for value in values:
            producer.produce(topic, value)
        producer.flush(120)
        end(120)

    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        server.requests, server.failures = [], {b"1": [503, DISCONNECT], b"2": [302, 429], b"3": [500] * 100}
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        arguments = broker.bootstrap_servers, topic, f"http://127.0.0.1:{server.server_port}/"
        try:
            with running(*arguments):
                wait_for(lambda: len(server.failures[b"3"]) < 100, 180, "the third notification was not tried")
            server.failures.clear()
            with running(*arguments):
                wait_for(lambda: server.requests[-1][::2] == (b"3", 204), 180, "the third was not delivered")
        finally:
            server.shutdown()

    assert [body for body, _, status in server.requests if status == 204] == [b"1", b"2", b"3"]
    assert [status for _, _, status in server.requests[:6]] == [503, DISCONNECT, 204, 302, 429, 204]
    keys = {(body, key) for body, key, _ in server.requests}
    assert len(keys) == len({key for _, key in keys}) == 3
