"""Compares the records that a job forwards with those that were published, byte for byte.

Each event has its number in a header, and each copy lists the ids that matched. The ids of the changing subscriptions
go to `tests.faults.history.History` as notifications. The others never change, so the oracle gives their ids exactly.
"""

import json
from collections import Counter, defaultdict

from confluent_kafka.admin import AdminClient, NewTopic

from tests.e2e.harness import PATIENCE, quiet
from tests.faults.history import Verdict
from tests.support.schemas.routing_oracle import Router
from tests.support.stream.committed_records import ReopeningReader
from tests.support.stream.routing import Record, as_record
from tests.support.waiting import wait_for
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.stream.apps.client.reading.dead_letters import decode_dead_letter
from tocsin.stream.kafka.partitioners import partition_of
from tocsin.stream.records.decoding import Decoding
from tocsin.stream.records.reference_decoding import decode_record

NUMBER, IDS = "number", "ids"
TENANTS = {"a": 3, "b": 5}
"""The number of partitions of each tenant's topic. That of the tenant "missing" does not exist."""

TOMBSTONES = 0.15

PASSING = "passing-"
"""Begins the name of a tenant of `tests.faults.destination_faults`."""

SHARED_KEYS = (b"k0", b"k1", b"k2")
"""The tenant "a" gets the events with these keys, so a passing tenant that takes them too leaves none unmatched."""


def job_settings(topics):
    """Alerts go where the harness expects notifications."""
    return {
        "emit": "forward",
        "notifications.ids_header": IDS,
        "topics.notifications": f"{topics.prefix}.forwarded",
        "topics.alert_notifications": topics.notifications,
        "topics.unmatched": f"{topics.prefix}.unmatched",
        "topics.outputs": f"{topics.prefix}.tenant.*",
    }


class ForwardingCheck:
    """Draws the records of events, and reads and judges their copies.

    Attributes
    ----------
    fixed
        The subscriptions that never change.
    drawn
        A number above those of all events so far, and not above that of the next.
    passing_verdict
        The verdict on the records of passing tenants, which the next `judge` includes.
    """

    def __init__(self, servers, settings, random):
        self._topics, self._random = settings.topics, random
        (prefix,) = settings.topics.output_prefixes
        self._missing = f"{prefix}missing"
        self._partitions = {prefix + name: count for name, count in TENANTS.items()}
        self._choices = [None, *self._partitions]
        admin = AdminClient(quiet(servers))
        for answer in admin.create_topics([NewTopic(*one, -1) for one in self._partitions.items()]).values():
            answer.result(PATIENCE)
        wait_for(lambda: self._partitions.keys() <= admin.list_topics(timeout=PATIENCE).topics.keys(), PATIENCE)
        own = self._topics.notifications, self._topics.unmatched
        self._partitions |= dict.fromkeys(own, self._topics.partitions)
        self.fixed = {
            "by-key": {"filter": "\"$key\" in ('k0', 'k1', 'k2')", "topic": f"{prefix}a"},
            "negation": {"filter": "b not in (0, 1, 2, 3, 4, 5, 6, 7)", "topic": f"{prefix}b"},
            "no-topic": {"filter": '"$key" = \'k2\' and "$headers.raw" exists', "topic": self._missing},
        }
        self._fixed = [decode_subscription(id_, json.dumps(body).encode()) for id_, body in self.fixed.items()]
        self._sent, self._arrived, self._latest = {}, [], {}
        self._unjudged = set()
        self.drawn, self.passing_verdict = 0, Verdict()
        self._passing, self._passing_letters = prefix + PASSING, []
        topics = [*self._partitions, self._topics.dead_letters]
        self.reader = ReopeningReader(settings, topics, lambda record, _: self._take(record))

    def topic_of(self, id_):
        """Return the topic of a changing subscription."""
        return self._choices[int(id_[1:]) % len(self._choices)]

    def draw(self, event, number):
        """Return the record of an event or, sometimes, a tombstone. The generator sets the timestamp."""
        draw, self.drawn = self._random, number + 1
        value = json.dumps(event | draw.choice([{}, {"$top": 1}]), indent=draw.choice([None, 1])).encode()
        others = [("raw", draw.randbytes(4)), ("null", None), ("raw", b"")][: draw.randrange(4)]
        key = draw.choice([None, b"", b"\xff\x00", *(b"k%d" % n for n in range(9))])
        return Record(key, None if draw.random() < TOMBSTONES else value, ((NUMBER, b"%d" % number), *others), 0)

    def published(self, place, record):
        number = dict(record.headers)[NUMBER]
        self._sent[number] = place, record
        self._unjudged.add(number)

    def sent_with_shared_keys(self, numbers):
        """Return the published records with `SHARED_KEYS` and with one of these numbers, by number."""
        records = ((int(number), record) for number, (_, record) in self._sent.items())
        return {number: record for number, record in records if number in numbers and record.key in SHARED_KEYS}

    def take_passing_letters(self, *topics):
        """Return and forget the dead letters of some passing tenants."""
        self._read_to_end()
        letters, chosen = self._passing_letters, set(topics)
        self._passing_letters = [letter for letter in letters if letter.destination not in chosen]
        return [letter for letter in letters if letter.destination in chosen]

    def judge(self):
        """Return the verdict on the copies since the last call, and the matches of changing subscriptions by event."""
        self._read_to_end()
        verdict, copies, matches = self.passing_verdict, defaultdict(list), defaultdict(list)
        self.passing_verdict = Verdict()
        for topic, record in filter(None, (self._check_copy(verdict, message) for message in self._arrived)):
            headers = dict(record.headers)
            copies[headers[NUMBER]].append((topic, json.loads(headers.get(IDS, b"[]"))))
        for number in self._unjudged | copies.keys():
            place, record = self._sent[number]
            if number not in self._unjudged:
                verdict.note("doubled", f"another copy of {record}, which was already complete")
                continue
            self._check_routes(verdict, record, copies[number])
            ids = [id_ for _, own in copies[number] for id_ in own if id_ not in self.fixed]
            matches[place] = [{"subscription": id_, "score": True} for id_ in ids]
        self._arrived.clear()
        self._unjudged.clear()
        return verdict, matches

    def _read_to_end(self):
        goal = self.reader.ends()
        self.reader.reopen()
        wait_for(lambda: self.reader.poll(0.1) or self.reader.reached(goal), PATIENCE, "the copies cannot be read")

    def _take(self, message):
        letter = decode_dead_letter(message) if message.topic() == self._topics.dead_letters else None
        if letter is not None and (letter.destination or "").startswith(self._passing):
            self._passing_letters.append(letter)
        else:
            self._arrived.append(message)

    def _check_copy(self, verdict, message):
        """Check the bytes, partition and order of a copy. Return its destination and record, if it has an original."""
        topic, record = message.topic(), as_record(message)
        if is_letter := topic == self._topics.dead_letters:
            letter = decode_dead_letter(message)
            if letter.destination is None:
                return None
            topic, record = letter.destination, Record(letter.key, letter.value, letter.headers, letter.event_timestamp)
        place, original = self._sent.get(dict(record.headers).get(NUMBER), (None, None))
        if original is None:
            verdict.note("wrong", f"{record} in {topic} was never published")
            return None
        if record._replace(headers=record.headers[: None if topic == self._topics.unmatched else -1]) != original:
            verdict.note("wrong", f"{record} in {topic} differs from {original}")
        if is_letter != (topic == self._missing):
            verdict.note("wrong", f"{record} for {topic} is in {message.topic()}")
        elif record.key is not None and not is_letter:
            if message.partition() != partition_of(record.key, "murmur2", self._partitions[topic]):
                verdict.note("wrong", f"{record} is in partition {message.partition()} of {topic}")
            if self._latest.get((topic, record.key, place[0]), -1) > place[1]:
                verdict.note("wrong", f"{record} in {topic} follows a later record of its key")
            self._latest[topic, record.key, place[0]] = place[1]
        return topic, record

    def _check_routes(self, verdict, record, copies):
        """Check that each topic has at most one copy with the right ids, and that only an unmatched event has none."""
        is_tombstone, default = record.value is None, self._topics.notifications
        decoding = Decoding("bytes") if is_tombstone else Decoding(ignores_ranking=True)
        event, _ = decode_record(decoding, self._topics.events, record.key, record.value or b"", record.headers, 1)
        wanted = Router(default).destinations(self._fixed, event, is_tombstone)
        found = {topic: fixed for topic, ids in copies if (fixed := [id_ for id_ in ids if id_ in self.fixed])}
        times = Counter(topic for topic, _ in copies)
        changing = [(topic, id_) for topic, ids in copies for id_ in ids if id_ not in self.fixed]
        if not copies or wanted.keys() - found.keys():
            verdict.note("lost", f"{record} has the copies {copies}, and needs {wanted}")
        elif max(times.values()) > 1:
            verdict.note("doubled", f"{record} has the copies {copies}")
        elif (
            found != wanted
            or any(topic != (self.topic_of(id_) or default) for topic, id_ in changing)
            or (self._topics.unmatched in times and len(times) > 1)
        ):
            verdict.note("wrong", f"{record} has the copies {copies}, and needs {wanted}")
        else:
            verdict.right += len(copies)
