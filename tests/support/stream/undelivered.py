"""Dead letters of a job that forwards, without the job."""

import random
import time

from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from tests.support.waiting import wait_for
from tocsin.schemas.records import DeadLetter
from tocsin.stream.kafka.dead_letter_record import dead_letter_record, record_bytes

NOW = time.time_ns() // 1_000_000
LARGE = random.Random(0).randbytes(997_000)


class Outages:
    """The topics of a router, and dead letters as its job writes them."""

    def __init__(self, line):
        self.line, self.offset, self.admin = line, 0, AdminClient({"bootstrap.servers": line.bootstrap})
        line.environment |= {"TOCSIN_JOB__EMIT": "forward", "TOCSIN_TOPICS__OUTPUTS": f"{line.prefix}.tenant.*"}
        assert line("topics").returncode == 0

    def topic(self, tenant):
        return f"{self.line.prefix}.tenant.{tenant}"

    def create(self, tenant, **config):
        self.admin.create_topics([NewTopic(name := self.topic(tenant), 1, 1, config=config)])[name].result(30)
        wait_for(lambda: name in self.admin.list_topics(timeout=10).topics, 30)

    def reject(self, tenant, *values, headers=(), millis=NOW):
        """Publish events, and a dead letter for each. Without a tenant, the job has rejected the events themselves."""
        line, events, letters = self.line, [], []
        for value in values:
            events.append({"key": b"k", "value": value, "headers": [*headers], "timestamp": millis, "partition": 0})
            reason, place = "destination.missing" if tenant else "event.json", (line.events, 0, self.offset)
            letter = DeadLetter(b"k", value, reason, "", *place, tuple(headers), millis)
            record = dead_letter_record(letter, record_bytes(1_048_588), tenant and self.topic(tenant))
            letters.append(dict(zip(("key", "value", "headers"), record, strict=True), partition=self.offset % 2))
            self.offset += 1
        line.produce(line.events, events)
        line.produce(line.dead_letters, letters)

    def forward(self, tenant, value, millis=NOW):
        """Publish an event, and its copy."""
        record = {"key": b"k", "value": value, "timestamp": millis, "partition": 0}
        for topic in (self.line.events, self.topic(tenant)):
            self.line.produce(topic, [record])
        self.offset += 1

    def forget_events(self):
        for answer in self.admin.delete_records([TopicPartition(self.line.events, 0, self.offset)]).values():
            answer.result(30)

    def replay(self, *options):
        return self.line("dead-letters", "--replay", *(options or ("--reason", "destination")))

    def received(self, tenant):
        return [record.value() for record in self.line.messages(self.topic(tenant))]
