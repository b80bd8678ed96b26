"""Posts each notification of a topic to a URL, at least once. Usage: python webhook.py BROKERS TOPIC URL."""

import hashlib
import signal
import sys
import threading
import time
import urllib.request
from email.utils import mktime_tz, parsedate_tz
from http.client import HTTPException
from queue import SimpleQueue
from typing import NamedTuple
from urllib.error import HTTPError

from confluent_kafka import Consumer, Message, TopicPartition

FIRST_WAIT_SECONDS, LONGEST_WAIT_SECONDS, TIMEOUT_SECONDS = 0.5, 30.0, 10.0
LONGEST_RETRY_AFTER_SECONDS = 3600.0


class Answer(NamedTuple):
    """Whether the receiver has accepted a record, and the seconds that it asks to wait otherwise."""

    is_accepted: bool
    retry_after: float = 0.0


class NoRedirects(urllib.request.HTTPRedirectHandler):
    """Makes a redirect an error. Following it would turn the POST into a GET, and lose the notification."""

    def redirect_request(self, *args: object) -> None:
        """Refuse."""


def idempotency_key(record: Message) -> str:
    """Return a key for a record. Its position is not enough, because a recreated topic has the same offsets again."""
    digest = hashlib.sha256(record.value() or b"").hexdigest()[:16]
    return f"{record.topic()}/{record.partition()}/{record.offset()}/{record.timestamp()[1]}/{digest}"


def parse_retry_after(header: str) -> float:
    """Return the seconds of a ``Retry-After`` header, which is a number or a date. An invalid one gives 0."""
    try:
        seconds = mktime_tz(date) - time.time() if (date := parsedate_tz(header)) else int(header)
    except ValueError, OverflowError:
        return 0.0
    return max(0.0, min(seconds, LONGEST_RETRY_AFTER_SECONDS))


def post(url: str, record: Message) -> Answer:
    """Post a record once."""
    key = idempotency_key(record)
    headers = {"Content-Type": "application/json", "Idempotency-Key": f'"{key}"'}
    request = urllib.request.Request(url, record.value(), headers, method="POST")
    try:
        urllib.request.build_opener(NoRedirects).open(request, timeout=TIMEOUT_SECONDS).close()
    except (OSError, HTTPException) as error:
        print(f"will retry {key}: {error!r}", file=sys.stderr)
        header = error.headers.get("Retry-After", "") if isinstance(error, HTTPError) else ""
        return Answer(False, parse_retry_after(header))
    return Answer(True)


class Retry(threading.Thread):
    """Posts a rejected record until it is accepted. Meanwhile its partition is paused, and the others go on."""

    def __init__(self, consumer: Consumer, url: str, record: Message, retry_after: float) -> None:
        super().__init__(daemon=True)
        self._consumer, self._url, self._record = consumer, url, record
        self._retry_after = retry_after
        self._partition = TopicPartition(record.topic(), record.partition())
        self._cancelled, self.is_accepted = threading.Event(), False
        consumer.pause([self._partition])
        self.start()

    def run(self) -> None:
        """Retry with exponential backoff, but no sooner than the receiver asks."""
        wait = FIRST_WAIT_SECONDS
        while not self.is_accepted and not self._cancelled.wait(max(wait, self._retry_after)):
            self.is_accepted, self._retry_after = post(self._url, self._record)
            wait = min(2 * wait, LONGEST_WAIT_SECONDS)

    def finish(self) -> None:
        """Stop retrying and resume the partition. If the record was not accepted, its next owner reads it again."""
        self._cancelled.set()
        self.join()
        if self.is_accepted:
            self._consumer.store_offsets(self._record)
        self._consumer.resume([self._partition])


def main(brokers: str, topic: str, url: str) -> None:
    """Deliver until SIGINT or SIGTERM."""
    signals: SimpleQueue[int] = SimpleQueue()  # unlike an Event, it cannot deadlock a signal handler
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda received, _: signals.put(received))
    consumer = Consumer(
        {
            "bootstrap.servers": brokers,
            "group.id": f"{topic}-webhook",
            "isolation.level": "read_committed",  # skips the notifications of aborted transactions
            "auto.offset.reset": "earliest",
            "enable.auto.offset.store": False,
        }
    )
    retries: dict[int, Retry] = {}

    def revoke(_: Consumer, partitions: list[TopicPartition]) -> None:
        for number in retries.keys() & {one.partition for one in partitions}:
            retries.pop(number).finish()

    consumer.subscribe([topic], on_revoke=revoke)
    while signals.empty():
        for number in [number for number, retry in retries.items() if retry.is_accepted]:
            retries.pop(number).finish()
        if (record := consumer.poll(0.2)) is None:
            continue
        if record.error():
            print(record.error(), file=sys.stderr)
        elif (answer := post(url, record)).is_accepted:
            consumer.store_offsets(record)
        else:
            retries[record.partition()] = Retry(consumer, url, record, answer.retry_after)
    consumer.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
