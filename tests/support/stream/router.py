"""Commits records to tenants' topics on a real broker, without a job."""

import pickle
from contextlib import closing
from functools import partial
from types import SimpleNamespace

import msgspec
import pyarrow as pa
import pytest
from confluent_kafka.admin import AdminClient, NewTopic

import tocsin
from tests.support.stream.bare_handlers import NO_ALERTS
from tests.support.stream.committed_records import committed
from tests.support.stream.own_topics import settings_of_its_own
from tests.support.stream.routing import as_record
from tests.support.waiting import wait_for
from tocsin.stream.apps.client.reading.dead_letters import decode_dead_letter
from tocsin.stream.commit.fallback import Fallback
from tocsin.stream.commit.output import Progress, TransactionalOutput
from tocsin.stream.commit.run_claim import RunClaim
from tocsin.stream.kafka.clients import BrokerMetadata
from tocsin.stream.kafka.partitioners import partition_of
from tocsin.stream.kafka.topics import ensure_state_topic, ensure_topics
from tocsin.stream.queries.task_commits import TaskCommits
from tocsin.stream.tasks import rows
from tocsin.stream.tasks.rows import Kind
from tocsin.stream.tasks.transaction_parts import rows_of


class Router:
    """The producer of a job whose tenants have a prefix. It commits by one of the `ROUTES`."""

    def __init__(self, servers, route="driver", *overrides, forwards=True):
        overrides = (
            f"job.commit={route if route in ('tasks', 'auto') else 'driver'}",
            *["job.emit=forward"] * forwards,
            *overrides,
        )
        settings = settings_of_its_own(SimpleNamespace(bootstrap_servers=servers), *overrides)
        self.route = route
        self.fallback, self.executor = Fallback(), {}  # the client properties that only the tasks have
        self.prefix, self.servers = f"{settings.job.name}.", servers
        topics = msgspec.structs.replace(settings.topics, outputs=f"{self.prefix}*", unmatched=f"{self.prefix}rest")
        self.settings = msgspec.structs.replace(settings, topics=topics)
        self.admin, self.offset = AdminClient({"bootstrap.servers": servers}), 0
        ensure_topics(self.settings)
        ensure_state_topic(self.settings)

    def start(self, kafka=None):
        settings = msgspec.structs.replace(self.settings, kafka=kafka or self.settings.kafka)
        self.output, self.tasks = TransactionalOutput(settings, "events", settings.topics.events, 1), None
        if settings.job.commit != "driver":
            claim = RunClaim(settings, TransactionalOutput(settings, "subscriptions", settings.topics.subscriptions, 1))
            with BrokerMetadata(settings) as brokers:
                claim.take_over(brokers)
            self.tasks = TaskCommits(settings, self.output, claim, self.fallback if self.route == "auto" else None)
        return closing(self.output)

    def create(self, partitions=3, **configs):
        new = [NewTopic(self.prefix + name, partitions, 1, config=config) for name, config in configs.items()]
        for answer in self.admin.create_topics(new).values():
            answer.result(30)
        wait_for(lambda: {one.topic for one in new} <= self.admin.list_topics(timeout=10).topics.keys(), 30)

    def delete(self, name):
        self.admin.delete_topics([self.prefix + name])[self.prefix + name].result(30)
        wait_for(lambda: self.prefix + name not in self.admin.list_topics(timeout=10).topics, 30)

    def forward(self, names, records, ids=None):
        """Commit each record to each tenant, and return the number of dead letters by reason."""
        keys = [one.key for one in records for _ in names]
        routed = [(self.prefix + name, ids, self.original(one, n)) for n, one in enumerate(records) for name in names]
        return self.commit(rows.record_batch(Kind.FORWARDED, keys, list(map(msgspec.msgpack.encode, routed))))

    def original(self, record, number):
        return record.value, record.headers, record.millis, self.settings.topics.events, 0, self.offset + number

    def commit(self, *batches):
        self.offset += sum(batch.num_rows for batch in batches)
        end = {0: self.offset}
        if self.route == "driver":
            result = self.output.commit(batches, end)
        elif self.tasks is not None:
            passes = SimpleNamespace(each=partial(self._passes, batches), end=end, query=SimpleNamespace(say=print))
            passes.commit_on_driver = lambda _: ([], self.output.commit(batches, end))
            _, result = self.tasks.commit(passes, NO_ALERTS)
        elif self.route == "table":
            result = self.output.commit_at(pa.Table.from_batches(batches), None)
        else:
            progress = Progress((Kind.STATE, b"position", b"1"), end, f"at {self.offset}")
            result = self.output.commit_at([row for batch in batches for row in rows_of(batch)], lambda _: progress)
        self.past_retention = result.past_retention
        return {reason: count for (_, reason), count in result.dead_letters.items()}

    def _passes(self, batches, finish):
        source = pa.record_batch({"partition": [0], "offset": [self.offset - 1]})
        for _ in range(8):
            task = pickle.loads(pickle.dumps(finish))
            if self.executor:
                [plan] = task.args
                for configuration in (plan.topics.producer, plan.topics.destinations._configuration, plan.group):
                    configuration.update(self.executor)
                plan.topics.destinations._token += "-executor"  # another process has its own descriptions
            yield (results := list(task(lambda read: (batch for _ in read for batch in batches), iter([source]))))
            if not rows.values_of(results, Kind.POSTPONED):
                return
        pytest.fail("the task never committed")

    def read(self, name):
        """Return a topic's records by timestamp, after checking the partition and the order of each key."""
        found = committed(self.settings, self.prefix + name)
        partitions, latest = len(self.admin.list_topics(timeout=10).topics[self.prefix + name].partitions), {}
        for record in found:
            if record.key() is not None:
                assert record.partition() == partition_of(record.key(), "murmur2", partitions)
                assert latest.get(record.key(), -1) <= record.timestamp()[1]
                latest[record.key()] = record.timestamp()[1]
        return sorted(map(as_record, found), key=lambda record: record.millis)

    def letters(self):
        return list(map(decode_dead_letter, committed(self.settings, self.settings.topics.dead_letters)))

    def client(self):
        names = "events", "subscriptions", "notifications", "dead_letters", "outputs", "unmatched"
        given = {f"topics.{name}": getattr(self.settings.topics, name) for name in names}
        return tocsin.Client(
            self.servers, settings=given | {"job.name": self.settings.job.name, "job.emit": self.settings.job.emit}
        )
