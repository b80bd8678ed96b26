"""The webhook example gives each tenant its own notifications, through failing endpoints and a kill."""

import asyncio
import base64
import hmac
import json
import re
import sqlite3
import subprocess
import sys
import threading
import time
import uuid
from collections import defaultdict
from contextlib import closing, contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace

import pytest
from confluent_kafka import Consumer, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from deploy import webhook
from tests.support.waiting import wait_for

ROOT = Path(__file__).parents[1]
PATIENCE = 120
DISCONNECT, HANG, TRICKLE, ENDLESS_BODY = range(4)

MANUAL = {}
for block in re.findall(r"^```python\n(.*?)^```", (ROOT / "docs" / "languages.md").read_text(), re.M | re.S):
    exec(block, MANUAL)


class Receiver(BaseHTTPRequestHandler):
    """Answers the tenant in the path with the next of its ``answers``, and then with 204."""

    def do_POST(self):
        tenant = self.path[1:]
        body = self.rfile.read(int(self.headers["Content-Length"]))
        answers = self.server.answers[tenant]
        answer = answers.pop(0) if answers else 204
        status, retry_after = answer if isinstance(answer, tuple) else (answer, "")
        self.server.requests[tenant].append(SimpleNamespace(body=body, headers=self.headers, status=status))
        if status == HANG:
            self.server.released.wait()
        elif status in (TRICKLE, ENDLESS_BODY):
            with suppress(OSError):
                self.wfile.write(b"HTTP/1.1 200 OK\r\n" + (b"Slow: " if status == TRICKLE else b"\r\n"))
                while not self.server.released.wait(0.01):
                    self.wfile.write(b"x")
        elif status != DISCONNECT:
            self.send_response(status)
            self.send_header("Location", "/redirected")
            self.send_header("Retry-After", retry_after)
            self.end_headers()

    def log_message(self, *args):
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 1024

    def accepted(self, tenant):
        return [json.loads(request.body)["n"] for request in self.requests[tenant] if request.status == 204]


@pytest.fixture
def server(monkeypatch):
    monkeypatch.setenv("no_proxy", "*")
    with Server(("127.0.0.1", 0), Receiver) as server:
        server.requests = defaultdict(list)
        server.answers = defaultdict(list)
        server.released = threading.Event()
        server.url = f"http://127.0.0.1:{server.server_port}/"
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.released.set()
        server.shutdown()


@pytest.fixture
def db(tmp_path):
    with closing(sqlite3.connect(tmp_path / "webhooks.db", timeout=PATIENCE, isolation_level=None)) as db:
        db.executescript(webhook.SCHEMA)
        yield db


@pytest.fixture
def topic(broker, tmp_path):
    name = f"hooks-{uuid.uuid4().hex}"
    client = {"bootstrap.servers": broker.bootstrap_servers}
    admin = AdminClient(client)
    admin.create_topics([NewTopic(name, 1)])[name].result(PATIENCE)
    producer = Producer(client | {"transactional.id": name})
    producer.init_transactions(PATIENCE)

    def send(values, end=producer.commit_transaction):
        producer.begin_transaction()
        for value in values:
            producer.produce(name, value)
        producer.flush(PATIENCE)
        end(PATIENCE)

    def committed():
        with closing(Consumer(client | {"group.id": f"{name}-webhook"})) as consumer:
            return consumer.committed([TopicPartition(name, 0)], PATIENCE)[0].offset

    @contextmanager
    def running(**constants):
        code = f"from deploy import webhook as w; import sys; vars(w).update({constants}); w.main(*sys.argv[1:])"
        program = ["-c", code] if constants else ["deploy/webhook.py"]
        arguments = broker.bootstrap_servers, name, tmp_path / "webhooks.db"
        with subprocess.Popen([sys.executable, *program, *arguments], cwd=ROOT) as process:
            try:
                yield process
            finally:
                process.kill()

    return SimpleNamespace(send=send, abort=producer.abort_transaction, committed=committed, running=running)


def notification(tenant, n=0, **fields):
    return json.dumps({"subscription": f"{tenant}/rule", "n": n} | fields).encode()


def store(db, *values, millis=1):
    for offset, value in enumerate(values):
        webhook.store(db, Message(topic="t", partition=0, offset=offset, value=value, timestamp=(1, millis)))


def register(db, server, *tenants):
    return [MANUAL["set_endpoint"](db, tenant, server.url + tenant) for tenant in tenants]


def select(db, columns, condition="true"):
    return db.execute(f"SELECT {columns} FROM undelivered WHERE {condition} ORDER BY number").fetchall()


def stored_bytes(folder):
    """Read in another process, because closing a file would release this one's SQLite locks."""
    return subprocess.check_output(["cat", *folder.glob("webhooks.db*")])


@pytest.fixture
def waits(monkeypatch):
    """The example's sleeps, which pass at once, and have no jitter."""
    waits = []

    async def sleep(seconds):
        waits.append(seconds)

    monkeypatch.setattr(webhook, "asyncio", SimpleNamespace(sleep=sleep, timeout=asyncio.timeout))
    monkeypatch.setattr(webhook, "time", SimpleNamespace(time=lambda: 100 + sum(waits)))
    monkeypatch.setattr(webhook, "random", SimpleNamespace(uniform=max))
    return waits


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
def test_retry_after_is_a_number_or_a_date(waits, header, seconds):
    assert webhook.parse_retry_after(header) == seconds


def test_retries_back_off_honour_retry_after_and_are_signed_anew_with_one_id(db, server, waits):
    (secret,) = register(db, server, "a")
    server.answers["a"] = [(429, "70"), (503, "1"), DISCONNECT, 302, 307, *[500] * 5]
    store(db, notification("a"))
    for _ in range(20):
        asyncio.run(webhook.serve(db, "a", asyncio.Lock()))
        waits += [due - webhook.time.time() + 0.001 for (due,) in select(db, "due")]
    times = [int(request.headers["webhook-timestamp"]) for request in server.requests["a"]]
    assert [later - earlier for earlier, later in pairwise(times)] == [70, 10, 20, 40, 80, 160, 320, 600, 600, 600]
    assert (server.accepted("a"), list(server.requests), select(db, "*")) == ([0], ["a"], [])
    assert len({request.headers["webhook-id"] for request in server.requests["a"]}) == 1
    last = server.requests["a"][-1]
    signed = f"{last.headers['webhook-id']}.{times[-1]}.".encode() + last.body
    signature = hmac.digest(base64.b64decode(secret[6:]), signed, "sha256")
    assert last.headers["webhook-signature"] == f"v1,{base64.b64encode(signature).decode()}"


def test_later_notifications_pass_one_that_failed(db, server, waits):
    register(db, server, "a")
    server.answers["a"] = [204, 400]
    store(db, *(notification("a", n) for n in range(4)))
    asyncio.run(webhook.serve(db, "a", asyncio.Lock()))
    waits.append(webhook.FIRST_WAIT_SECONDS)
    asyncio.run(webhook.serve(db, "a", asyncio.Lock()))
    assert server.accepted("a") == [0, 2, 3, 1]


@pytest.mark.parametrize(("status", "seconds"), [(422, 1), (500, 61)])
def test_a_run_of_rejected_notifications_does_not_starve_the_next(db, server, waits, status, seconds):
    register(db, server, "a")
    server.answers["a"] = [status] * 12
    store(db, *(notification("a", n) for n in range(13)))
    asyncio.run(webhook.serve(db, "a", asyncio.Lock()))
    assert (server.accepted("a")[0], sum(waits) < seconds) == (12, True)


def test_an_attempt_ends_whatever_the_endpoint_does(db, server, monkeypatch):
    def attempt(url):
        return asyncio.run(webhook.post(url, "whsec_AAAA", "id", b"{}"))[0]

    server.answers["a"] = [ENDLESS_BODY, HANG, TRICKLE]
    assert attempt(server.url + "a") is None
    assert "InvalidURL" in attempt(server.url + "\n")
    monkeypatch.setattr(webhook, "TIMEOUT_SECONDS", 0.2)
    assert [attempt(server.url + "a") for _ in range(2)] == ["TimeoutError()"] * 2


def test_a_request_goes_through_the_proxy(server, monkeypatch):
    monkeypatch.setenv("no_proxy", "")
    monkeypatch.setenv("http_proxy", server.url)
    asyncio.run(webhook.post(server.url + "a", "whsec_AAAA", "id", b"{}"))
    assert list(server.requests) == [server.url[1:] + "a"], "only a proxy is given the whole URL"


def test_each_match_of_an_event_goes_only_to_its_own_tenant(db):
    matches = b'[{"subscription":"a/1","labels":{"x":"y"}},{"subscription":"b/1"},{"subscription":"a"}]'
    store(db, b'{"matches":%b,"event_body":{"n":1.10e400}}' % matches)
    assert select(db, "tenant, body") == [
        ("a", b'{"event_body":{"n":1.10e400},"subscription":"a/1","labels":{"x":"y"}}'),
        ("b", b'{"event_body":{"n":1.10e400},"subscription":"b/1"}'),
        (None, None),
    ]


def test_ids_differ_between_matches_and_for_a_recreated_topic(db):
    for millis in (1, 2, 2):
        store(db, b'{"matches":[{"subscription":"a/1"},{"subscription":"a/2"}]}', millis=millis)
    ids = select(db, "id")
    assert (len(set(ids)), ids[2:4]) == (4, ids[4:])


@pytest.mark.parametrize(
    "value",
    [
        *(None, b"\0\xff", b"[]", b"{}", b'{"subscription":1}', b'{"matches":null}', b'{"matches":[1]}'),
        *(b'{"subscription":"a/\xff"}', b'{"subscription":"a/\\ud800"}', b'{"\xff":1}'),
        pytest.param(b'{"subscription":"a/1","x":' + b"[" * 1_000_000, id="deep"),
    ],
)
def test_a_malformed_record_leaves_only_its_position_and_an_error(db, value):
    store(db, value)
    assert select(db, "position, tenant, due, body", "error LIKE 'not a JSON%'") == [("t/0/0", None, None, None)]


def test_hanging_tenants_and_a_backlog_delay_nobody_and_a_kill_loses_nothing(db, server, topic):
    stuck = [f"stuck{n}" for n in range(120)]  # more than the usual pools of threads or connections
    register(db, server, "sound", *stuck)
    server.answers |= {tenant: [HANG] for tenant in stuck}
    values = [*map(notification, stuck), *(notification("absent", n) for n in range(5000)), b"malformed"]
    topic.send(values)
    with topic.running(TIMEOUT_SECONDS=10 * PATIENCE):
        wait_for(lambda: all(server.requests[tenant] for tenant in stuck), PATIENCE, "a hanging tenant holds up others")
        topic.send([notification("sound", "aborted")], topic.abort)
        topic.send([notification("sound", n) for n in range(3)])
        wait_for(lambda: server.accepted("sound") == [0, 1, 2], PATIENCE, "the sound tenant is held up")
        wait_for(lambda: topic.committed() > len(values), PATIENCE, "no offset was committed")
    topic.send([notification("sound", 3)])
    with topic.running() as process:
        wait_for(lambda: all(map(server.accepted, stuck)) and 3 in server.accepted("sound"), PATIENCE, "some were lost")
        with topic.running() as second:
            assert process.wait(PATIENCE) == 1, "a second copy does not stop the first"
            topic.send([notification("sound", 4)])
            wait_for(lambda: 4 in server.accepted("sound"), PATIENCE, "the second copy delivers nothing")
            second.terminate()
            assert second.wait(PATIENCE) == 0
    assert all(len({one.headers["webhook-id"] for one in server.requests[tenant]}) == 1 for tenant in stuck)
    assert select(db, "count(*)", "tenant = 'absent'") == [(5000,)]


def test_giving_up_leaves_a_record_without_the_body_and_erasing_leaves_nothing(db, server, topic, tmp_path):
    secret, _ = register(db, server, "leaving", "sound")
    server.answers["leaving"] = [(503, "3600")]
    topic.send([notification(tenant, "marked") for tenant in ("leaving", "unknown", "sound")])
    with topic.running() as process:
        wait_for(lambda: select(db, "attempts") == [(1,), (0,)], PATIENCE, "they were not attempted")
        db.execute("UPDATE undelivered SET received = ?", [time.time() - webhook.GIVE_UP_SECONDS])
        wait_for(lambda: b"marked" not in stored_bytes(tmp_path), PATIENCE, "a body is still stored")
        records = select(db, "subscription, error", "due IS NULL")
        assert records == [("leaving/rule", "HTTP 503"), ("unknown/rule", "not attempted")]
        with closing(sqlite3.connect(tmp_path / "webhooks.db", timeout=PATIENCE)) as other:
            MANUAL["erase_tenant"](other, "leaving")
        assert not any(text in stored_bytes(tmp_path) for text in (b"leaving", secret.encode()))
        topic.send([notification("sound", "later")])
        wait_for(lambda: server.accepted("sound") == ["marked", "later"], PATIENCE, "erasing stopped the deliveries")
        assert process.poll() is None
