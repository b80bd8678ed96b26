"""Posts each notification of a topic to its tenant's endpoint, at least once. See docs/languages.md#webhooks.

One loop copies the topic into SQLite, so Kafka never waits for an endpoint. Each tenant with due notifications has a
task of its own, which posts one at a time. Tasks share no pool of workers or connections that could run out.
"""

import asyncio
import base64
import hashlib
import hmac
import os
import random
import resource
import signal
import sqlite3
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from email.utils import mktime_tz, parsedate_tz

import httpx2
import msgspec
from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition

TIMEOUT_SECONDS = 15
FIRST_WAIT_SECONDS = 5
LONGEST_WAIT_SECONDS = 600
LONGEST_RETRY_AFTER_SECONDS = 3600
GIVE_UP_SECONDS = 24 * 3600
RETRIES_PER_SECOND = 25
REJECTED_BODY = (400, 413, 415, 422)  # these statuses say nothing about the other notifications
MOST_SOCKETS = 20_000  # every tenant may hold one
BATCH = 1000
TLS = httpx2.create_ssl_context()

SCHEMA = """
PRAGMA journal_mode = WAL;
PRAGMA synchronous = NORMAL;
PRAGMA secure_delete = ON;
CREATE TABLE IF NOT EXISTS endpoints (
    tenant TEXT PRIMARY KEY NOT NULL,
    url TEXT NOT NULL CHECK (url LIKE 'https://_%' OR url LIKE 'http://_%'),
    secret TEXT NOT NULL CONSTRAINT "a secret is whsec_ and 24 to 64 random bytes in Base64"
        CHECK (secret GLOB 'whsec_*' AND length(secret) BETWEEN 38 AND 94)
);
CREATE TABLE IF NOT EXISTS undelivered (
    number INTEGER PRIMARY KEY AUTOINCREMENT,
    id TEXT, tenant TEXT, subscription TEXT, position TEXT, received REAL,
    due REAL,  -- NULL once it is given up
    attempts INTEGER DEFAULT 0,
    error TEXT,
    body BLOB
);
CREATE INDEX IF NOT EXISTS by_tenant ON undelivered (tenant, due);
CREATE INDEX IF NOT EXISTS by_age ON undelivered (received) WHERE due NOT NULL;
"""
INSERT = """INSERT INTO undelivered (id, tenant, subscription, position, received, due, error, body)
    VALUES (?, ?, ?, ?, ?, ?, ?, ?)"""
DUE_TENANTS = """SELECT tenant FROM endpoints
    WHERE EXISTS (SELECT 1 FROM undelivered WHERE tenant = endpoints.tenant AND due <= ?)"""
NEXT = """SELECT number, attempts, url, secret, id, body FROM undelivered JOIN endpoints USING (tenant)
    WHERE tenant = ? AND due <= ? ORDER BY due, number LIMIT 1"""
POSTPONE = "UPDATE undelivered SET attempts = attempts + 1, error = ?, due = ? WHERE number = ? AND due NOT NULL"
GIVE_UP = """UPDATE undelivered SET due = NULL, body = NULL
    WHERE number IN (SELECT number FROM undelivered WHERE due NOT NULL AND received < ? LIMIT ?)"""


def split(value: bytes) -> Iterator[tuple[str, bytes]]:
    """Yield the subscription and the body of each match. With ``job.emit = "event"``, a record has several tenants'."""
    fields = msgspec.json.decode(value, type=dict[str, msgspec.Raw])  # Raw keeps every digit of the event's numbers
    for match in msgspec.json.decode(fields.pop("matches", b"[{}]"), type=list[dict[str, msgspec.Raw]]):
        notification = fields | match
        yield msgspec.json.decode(notification["subscription"], type=str), msgspec.json.encode(notification)


def store(db: sqlite3.Connection, record: Message) -> None:
    """Queue a record's notifications. One that can belong to no tenant is given up at once."""
    now = time.time()
    position = f"{record.topic()}/{record.partition()}/{record.offset()}"
    try:
        notifications = list(split(record.value() or b""))
    except (ValueError, KeyError, RecursionError) as error:
        db.execute(INSERT, (None, None, None, position, now, None, f"not a JSON notification: {error!s:.200}", None))
        return
    for subscription, body in notifications:
        tenant, slash, _ = subscription.partition("/")
        # The position is not enough, because a recreated topic has the same offsets again.
        id_ = hashlib.sha256(f"{position}/{record.timestamp()[1]}/".encode() + body).hexdigest()[:32]
        if slash:
            db.execute(INSERT, (id_, tenant, subscription, position, now, now, "not attempted", body))
        else:
            db.execute(INSERT, (id_, None, subscription, position, now, None, "the id does not start TENANT/", None))


def sign(secret: str, id_: str, body: bytes) -> dict[str, str]:
    """Return the headers of Standard Webhooks for an attempt that starts now."""
    timestamp = str(int(time.time()))
    key = base64.b64decode(secret.removeprefix("whsec_"), validate=True)
    signature = base64.b64encode(hmac.digest(key, f"{id_}.{timestamp}.".encode() + body, "sha256")).decode()
    return {"webhook-id": id_, "webhook-timestamp": timestamp, "webhook-signature": f"v1,{signature}"}


def parse_retry_after(header: str) -> float:
    """Return the seconds of a ``Retry-After`` header, which is a number or a date. An invalid one gives 0."""
    try:
        seconds = mktime_tz(date) - time.time() if (date := parsedate_tz(header)) else int(header)
    except ValueError, OverflowError:
        return 0.0
    return max(0.0, min(seconds, LONGEST_RETRY_AFTER_SECONDS))


def back_off(earlier_failures: int) -> float:
    """Return the seconds to wait after a failure. The jitter spreads tenants that began to fail together."""
    return min(FIRST_WAIT_SECONDS << earlier_failures, LONGEST_WAIT_SECONDS) * random.uniform(0.5, 1)


async def post(url: str, secret: str, id_: str, body: bytes) -> tuple[str | None, float]:
    """Post once. Return the error, if any, and the seconds for which the endpoint should then be left alone."""
    try:
        headers = {"content-type": "application/json"} | sign(secret, id_, body)
        async with (
            asyncio.timeout(TIMEOUT_SECONDS),  # the client's own timeout starts again with each byte
            httpx2.AsyncClient(verify=TLS, timeout=None, follow_redirects=False) as client,
            client.stream("POST", url, content=body, headers=headers) as response,  # its body is never read
        ):
            error = None if response.is_success else f"HTTP {response.status_code}"
            pause = 0 if response.status_code in REJECTED_BODY else FIRST_WAIT_SECONDS
            return error, max(pause, parse_retry_after(response.headers.get("retry-after", "")))
    except Exception as failure:  # a customer's URL or server can cause almost any kind
        return f"{failure!r:.200}", FIRST_WAIT_SECONDS


async def serve(db: sqlite3.Connection, tenant: str, turn: asyncio.Lock) -> None:
    """Post a tenant's notifications until none is due."""
    while row := db.execute(NEXT, (tenant, time.time())).fetchone():
        number, attempts, *request = row
        error, pause = await post(*request)
        if error is None:
            db.execute("DELETE FROM undelivered WHERE number = ?", [number])
        else:
            # Only the notification backs off. A growing pause of its tenant would starve the ones behind it.
            db.execute(POSTPONE, (error, time.time() + max(back_off(attempts), pause), number))
            await asyncio.sleep(pause)
            async with turn:  # however many tenants fail, their retries take only a small share of the core
                await asyncio.sleep(1 / RETRIES_PER_SECOND)


def flush(db: sqlite3.Connection) -> bool:
    """Sync the database and empty its log, which has delivered bodies too. Return False if a reader prevents that."""
    db.execute("PRAGMA busy_timeout = 0")
    is_busy, *_ = db.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()
    db.execute("PRAGMA busy_timeout = 60000")
    return not is_busy


async def deliver(consumer: Consumer, db: sqlite3.Connection) -> None:
    """Read, store and start the tenants' tasks, until SIGINT or SIGTERM."""
    loop = asyncio.get_running_loop()
    loop.set_default_executor(ThreadPoolExecutor(100_000))  # a slow name server holds a thread; they start on demand
    stopped = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, stopped.set)
    tasks: dict[str, asyncio.Task[None]] = {}
    turn = asyncio.Lock()
    offsets: dict[tuple[str, int], int] = {}
    while not stopped.is_set():
        records = await asyncio.to_thread(consumer.consume, BATCH, 0.1)
        with db:
            db.execute("BEGIN IMMEDIATE")
            for record in records:
                if (error := record.error()) is None:
                    store(db, record)
                    offsets[record.topic(), record.partition()] = record.offset() + 1
                elif error.code() == KafkaError._FATAL:  # as when another copy has started
                    raise KafkaException(error)
                else:
                    print(error, file=sys.stderr)
            db.execute(GIVE_UP, (time.time() - GIVE_UP_SECONDS, BATCH))
        if flush(db) and offsets:  # Kafka may only forget what is on the disk
            consumer.commit(
                offsets=[TopicPartition(*key, offset) for key, offset in offsets.items()], asynchronous=True
            )
            offsets.clear()
        for tenant in [tenant for tenant, task in tasks.items() if task.done()]:
            tasks.pop(tenant).result()  # an error of the database ends the program
        for (tenant,) in db.execute(DUE_TENANTS, [time.time()]).fetchall():
            if tenant not in tasks:
                tasks[tenant] = asyncio.create_task(serve(db, tenant, turn))


def main(brokers: str, topic: str, path: str) -> None:
    """Open the database and the consumer, and deliver."""
    os.umask(0o077)  # the database has secrets
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(MOST_SOCKETS, hard_limit), hard_limit))
    try:
        db = sqlite3.connect(path, timeout=60, isolation_level=None)
        db.executescript(SCHEMA)
    except sqlite3.Error as error:
        sys.exit(f"cannot use {path} as the database ({error}); name a SQLite file in a folder that you may write")
    settings = {
        "bootstrap.servers": brokers,
        "group.id": f"{topic}-webhook",
        "group.instance.id": "webhook",  # a restart need not wait for the killed process's session to end
        "isolation.level": "read_committed",  # skips the notifications of aborted transactions
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "queued.min.messages": BATCH,  # a long queue of one partition's backlog would hold up the other partitions
        "fetch.queue.backoff.ms": 10,
    }
    with closing(db), closing(Consumer(settings)) as consumer:
        consumer.subscribe([topic])
        asyncio.run(deliver(consumer, db))


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit("usage: python webhook.py BROKERS TOPIC DATABASE")
    main(*sys.argv[1:])
