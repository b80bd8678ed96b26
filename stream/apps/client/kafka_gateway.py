"""Reaches a job through its topics and its checkpoint folder."""

# ruff: noqa: D102 (the base class documents the methods)

import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from confluent_kafka import Message

from tocsin.index.api.conversion import from_subscription_record
from tocsin.index.api.results import Incident, Subscription
from tocsin.schemas.codecs.repeats import FindAccepted
from tocsin.schemas.errors import TocsinError, ValidationError
from tocsin.schemas.records import Notification
from tocsin.schemas.values import to_utf8
from tocsin.stream.apps.client.connection import Connection
from tocsin.stream.apps.client.editing import Editing
from tocsin.stream.apps.client.gateway import Gateway
from tocsin.stream.apps.client.job_check import check_job, check_output_topic, require_topic
from tocsin.stream.apps.client.lookup.catalog import Catalog
from tocsin.stream.apps.client.reading.dead_letters import Selection
from tocsin.stream.apps.client.reading.group_reader import GroupReader
from tocsin.stream.apps.client.reading.incidents import Incidents
from tocsin.stream.apps.client.reading.notification_filter import NotificationFilter
from tocsin.stream.apps.client.reading.reader import TopicReader, read_topic
from tocsin.stream.apps.client.reading.streams import Stream, StreamOptions, decode_matches, read_as_json
from tocsin.stream.apps.client.replaying.replay_marks import replay
from tocsin.stream.apps.client.results import DeadLetter, Receipt, Replacement, Replay
from tocsin.stream.apps.client.writing import replacement
from tocsin.stream.apps.client.writing.acceptance import Acceptance, Outcomes
from tocsin.stream.apps.client.writing.bulk import Rejections, write_many
from tocsin.stream.apps.client.writing.encoding import require_writable_events
from tocsin.stream.apps.client.writing.event_sender import EventSender
from tocsin.stream.apps.client.writing.events import EventRecord, at_position
from tocsin.stream.apps.client.writing.removal import RemovalSender, usual_receipt
from tocsin.stream.apps.client.writing.sender import Sender
from tocsin.stream.base.common import deadline
from tocsin.stream.base.config.query_names import alert_topic_of
from tocsin.stream.base.config.settings import Settings
from tocsin.stream.kafka import clients
from tocsin.stream.monitoring.counts.store import AlertCount, MatchCount, alert_counts, match_counts, top_matches

REMOVAL_SECONDS = 0.001
"""A removal lasts at least a timestamp's unit. Otherwise the writes before and after it could tie across partitions."""


class KafkaGateway(Gateway):
    """Connects on first use. `Gateway` describes the methods."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._connection = Connection(settings)
        self._catalog = Catalog(self._connection)
        self._outcomes = Outcomes(self._connection)
        self._editing = Editing(self._connection, self._catalog, self._outcomes)
        self._incidents = Incidents(settings)

    @property
    def connection(self) -> Connection:
        return self._connection

    @property
    def editing(self) -> Editing:
        return self._editing

    def close(self) -> None:
        self._catalog.close()
        self._incidents.close()
        self._connection.close()

    def write(self, key: bytes, value: bytes | None, wait_seconds: float | None) -> Receipt:
        connection, topic = self._connection, self._settings.topics.subscriptions
        connection.ensure_topic(topic)
        acceptance = None if wait_seconds is None else Acceptance(connection, self._outcomes)
        if value is None:
            earliest_end = time.monotonic() + REMOVAL_SECONDS
            offsets = RemovalSender(connection).remove(key)
            time.sleep(max(0.0, earliest_end - time.monotonic()))
            receipt = usual_receipt(topic, key, offsets)
        else:
            offsets, receipt = {}, _send(Sender(self._settings, topic, connection), key, value)
        if acceptance is not None and wait_seconds is not None:
            acceptance.confirm(key, receipt, wait_seconds, offsets)
        return receipt

    def write_many(self, values: Mapping[bytes, bytes], wait_seconds: float | None) -> Rejections:
        return write_many(self._connection, values, wait_seconds)

    def set_paused(self, id_: str, paused: bool, wait: bool, seconds: float) -> Receipt:
        return self._editing.set_paused(id_, paused, wait, seconds)

    def replace(self, new: replacement.NewSet, wait_seconds: float | None) -> Replacement:
        return replacement.replace(self._connection, self._catalog, new, wait_seconds)

    def get(self, id_: str) -> Subscription | None:
        found = self._catalog.get(to_utf8(id_))
        if not self._catalog.has_state:
            check_job(self._connection)
        return None if found is None else from_subscription_record(found)

    def accepted_lookup(self) -> FindAccepted:
        return self._editing.accepted_lookup()

    def page(self, after: str, limit: int | None, labels: Mapping[str, str], prefix: str) -> list[Subscription]:
        found = self._catalog.page(to_utf8(after), limit, labels, prefix)
        if not self._catalog.has_state:
            check_job(self._connection)
        return list(map(from_subscription_record, found))

    def firing(self, id_: str | None, labels: Mapping[str, str] | None) -> list[Incident]:
        incidents = self._incidents.find(id_, labels)
        if not incidents and not self._connection.has_topic(alert_topic_of(self._settings)):
            check_job(self._connection)
        return incidents

    def match_count(self, id_: str) -> MatchCount | None:
        return self._counted(match_counts(self._settings, [id_])).get(id_)

    def alert_count(self, id_: str) -> AlertCount | None:
        return self._counted(alert_counts(self._settings, [id_])).get(id_)

    def most_matched(self, limit: int) -> list[MatchCount]:
        return self._counted(top_matches(self._settings, limit))

    def publish(self, record: EventRecord) -> Receipt:
        require_writable_events(self._settings)
        return _send(EventSender(self._settings, self._connection), record.key, record.value, **record.options)

    def publish_many(self, records: Iterator[EventRecord]) -> int:
        require_writable_events(self._settings)
        position = 0
        with EventSender(self._settings, self._connection) as sender:
            try:
                for record in records:
                    if deadline.has_passed():  # an asynchronous call was cancelled
                        raise TocsinError(f"publishing was stopped before event {position}")
                    sender.send(record.key, record.value, **record.options)
                    position += 1
            except ValidationError as error:
                sender.flush()
                raise at_position(position, error) from None
        return sender.acknowledged

    def notifications(
        self, topics: Sequence[str], chosen: NotificationFilter, options: StreamOptions
    ) -> Stream[Notification]:
        def decode(record: Message) -> Iterable[Notification]:
            return filter(chosen.includes, decode_matches(read_as_json(record)) or ())

        is_own = topics[0] in self._settings.topics.notification_topics  # the readers reject any other that is missing
        if is_own and not check_output_topic(self._connection, topics[0]):
            self._connection.warn(
                f"the topic {topics[0]} does not exist yet, so the stream waits; check its name, or start the job"
            )
        if options.group is None:
            reader = TopicReader(self._settings, topics[0], options.from_beginning, self._connection, others=topics[1:])
            reader.watch()
            return Stream(reader, decode, options.timeout)
        member = GroupReader(self._connection, options.group, topics, chosen, options.auto_commit)
        return Stream(member, decode, options.timeout, member.commit)

    def existing_topics(self) -> Iterable[str]:
        return clients.connect(self._settings)

    def dead_letters(self, selection: Selection, last: int | None) -> list[DeadLetter]:
        topic = self._settings.topics.dead_letters
        if not self._connection.find_topic(topic) and check_job(self._connection):
            require_topic(self._connection, topic, "topics.dead_letters")
        return selection.latest(read_topic(self._connection, topic), last)

    def replay(self, letters: Sequence[DeadLetter], again: bool) -> Replay:
        return replay(self._connection, letters, again)

    def _counted[Counts](self, counts: Counts | None) -> Counts:
        if counts is None:
            raise TocsinError(
                f"there are no match counts in {Path(self._settings.job.checkpoint_dir).absolute()}; start the job, or "
                f"set job.checkpoint_dir to its folder, which must be readable from this host"
            )
        return counts


def _send(sender: Sender, key: bytes | None, value: bytes | None, **options: object) -> Receipt:
    with sender:
        sender.send_alone(key, value, **options)
    assert sender.last is not None
    return Receipt(sender.topic, sender.last.partition() or 0, sender.last.offset() or 0)
