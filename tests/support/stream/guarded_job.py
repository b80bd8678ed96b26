"""A job's producers on a `BrokerPair`, with the ACLs of the manual, and ways to make Kafka drop their markers."""

import itertools
import time
import uuid
from contextlib import ExitStack, closing

import msgspec
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AclOperation, ResourceType

from tests.e2e import secure
from tests.support.stream.broker_pair import FIRST, SECOND, coordinator_of
from tests.support.stream.committed_records import committed
from tests.support.stream.router import Router
from tests.support.waiting import wait_for
from tocsin.stream.base.config.query_names import state_topic_of
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.commit import failpoints
from tocsin.stream.commit.fallback import Fallback
from tocsin.stream.kafka import client_config, clients
from tocsin.stream.tasks import rows
from tocsin.stream.tasks.rows import Kind

READ, WRITE = AclOperation.READ, AclOperation.WRITE


class Job(Router):
    """A job's producers. The second broker has ``notifications``, ``subscriptions``, ``offsets`` or a ``tenant``."""

    def __init__(self, pair, second_has, route, may_read, overrides):
        names = (f"j{uuid.uuid4().hex[:8]}" for _ in itertools.count())
        wanted = [SECOND if second_has == "offsets" else FIRST, *[FIRST] * 5]
        groups = "events", "subscriptions", *(f"{own}-markers-{n}" for own in ("events", "tasks") for n in range(2))
        self.name = name = next(one for one in names if [coordinator_of(f"{one}-{own}") for own in groups] == wanted)
        kinds = "events", "subscriptions", "notifications", "dead_letters"
        given = [f"job.name={name}", *(f"topics.{kind}={name}-{kind}" for kind in kinds), *overrides]
        given += [f"job.commit={route}", *[f"topics.outputs={name}.*"] * (second_has == "tenant")]
        self.settings = load_settings(None, given + pair.login, {})
        self.plain = load_settings(None, [*given, f"kafka.bootstrap_servers={pair.first.bootstrap_servers}"], {})
        self.pair, self.route, self.offset, self.executor, self.stack = pair, route, 0, {}, ExitStack()
        self.fallback = Fallback()
        own = {"tenant": f"{name}.tenant", "subscriptions": self.settings.topics.subscriptions}
        self.topic = own.get(second_has, self.settings.topics.notifications)
        for topic in {*(f"{name}-{kind}" for kind in kinds), state_topic_of(self.settings), self.topic}:
            pair.create(topic, [SECOND if topic == self.topic and second_has != "offsets" else FIRST])
        self._grant(may_read)

    def _grant(self, may_read):
        topics = self.settings.topics
        rules = [*secure.topic(topics.events, READ), *secure.topic(topics.subscriptions, READ)]
        rules += secure.topic(state_topic_of(self.settings), READ, WRITE)
        for topic in {self.topic, topics.notifications, topics.dead_letters} - {topics.subscriptions}:
            rules += secure.topic(topic, WRITE, *[READ] * may_read)
        rules.append(secure.prefixed(ResourceType.GROUP, f"{self.name}-", READ))
        rules.append(secure.prefixed(ResourceType.TRANSACTIONAL_ID, f"{self.name}-", WRITE))
        self.allow(rules)

    def allow(self, rules):
        for answer in self.pair.admin.create_acls([secure._binding("job", rule) for rule in rules]).values():
            answer.result(30)
        time.sleep(0.3)  # both brokers apply them

    def start(self):
        """Stop the earlier run, and start another."""
        self.stack.close()
        self.stack.enter_context(super().start())
        if self.tasks is not None:
            self.stack.callback(self.tasks._claim.close)
            self.stack.callback(self.tasks._claim._output.close)

    def send(self, text):
        value = text.encode()
        if self.topic == self.settings.topics.notifications:
            return self.commit(rows.record_batch(Kind.NOTIFICATION, [b"key"], [value]))
        return self.commit(
            rows.record_batch(Kind.NOTIFICATION_WITH_TOPIC, [b"key"], [msgspec.msgpack.encode((self.topic, [], value))])
        )

    def open_transaction(self, text, name=None, offset=None, topic=None):
        """Write as an earlier run or task would, and return its producer."""
        producer = Producer(client_config.transactional_producer(self.plain, name or f"{self.name}-events"))
        producer.init_transactions(30)
        producer.begin_transaction()
        producer.produce(topic or self.topic, text.encode())
        assert producer.flush(30) == 0
        if offset is not None:
            group = self.stack.enter_context(
                closing(Consumer(client_config.group_reader(self.plain, f"{self.name}-events")))
            )
            place = TopicPartition(self.settings.topics.events, 0, offset)
            producer.send_offsets_to_transaction([place], group.consumer_group_metadata(), 30)
        return producer

    def drop_marker(self, text, commits, name=None, offset=None):
        producer = self.open_transaction(text, name, offset)
        with self.pair.second_away():
            end(producer, commits)

    def is_stable(self):
        with clients.BrokerMetadata(self.plain) as ends:
            return ends.of(self.topic) == ends.of_all_records(self.topic)

    def texts(self):
        return [record.value().decode() for record in committed(self.plain, self.topic)]


def end(producer, commits):
    (producer.commit_transaction if commits else producer.abort_transaction)(30)
    time.sleep(0.3)  # the coordinator turns to the markers after it has answered


def away_at(job, monkeypatch, place):
    """Take the second broker away at a failpoint, once the records are stored. Closing the result brings it back."""
    outage, ends = job.stack.enter_context(ExitStack()), job.stack.enter_context(clients.BrokerMetadata(job.plain))
    before, places = ends.of_all_records(job.topic), [place]

    def reach(reached):
        if reached in places:
            places.clear()
            wait_for(lambda: ends.of_all_records(job.topic) != before, 30)
            time.sleep(0.2)  # for the acknowledgement
            outage.enter_context(job.pair.second_away())

    monkeypatch.setattr(failpoints, "reach", reach)
    return outage
