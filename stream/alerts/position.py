"""The alert stage's position in the log, which it commits together with its alerts.

The group ``NAME-alerts`` has two offsets with the same metadata. One is in the log. The other is in the subscriptions
topic, because Kafka deletes a topic's offsets with the topic, and the job must notice that it has lost its state.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Self

import msgspec

from tocsin.schemas.errors import TocsinError
from tocsin.stream.commit.output import CommitResult, TransactionalOutput
from tocsin.stream.config.query_names import ALERTS
from tocsin.stream.config.settings import Settings
from tocsin.stream.kafka import clients
from tocsin.stream.kafka.alert_topic import delete_records, open_alert_topic
from tocsin.stream.kafka.topic_identity import TopicIdentity
from tocsin.stream.workers.transaction_parts import Row

_LOG, _WITNESS = 0, 1
"""The slots of the two offsets."""


class Position(msgspec.Struct, frozen=True):
    """How far the log's alerts have been delivered, and where to recover the state from.

    Attributes
    ----------
    log
        The id of the topic.
    offset, delivered
        The alerts of all rounds that end below ``offset`` are delivered, and so many of a round that ends there.
    start, snapshot
        The state is the snapshot with this token, or empty without one, plus the log from the offset ``start`` on.
    """

    log: str
    offset: int
    delivered: int = 0
    start: int = 0
    snapshot: str = ""


_position_decoder = msgspec.json.Decoder(Position)


class AlertOutput:
    """The stage's transactional producer. Creating it fences those of earlier runs.

    Attributes
    ----------
    topic
        The log.
    producer
        The producer itself.
    """

    def __init__(self, settings: Settings, topic: TopicIdentity) -> None:
        self.topic = topic
        self.producer = TransactionalOutput(settings, ALERTS, f"{topic.topic},{settings.topics.subscriptions}", [1, 1])
        self._settings = settings

    @classmethod
    def open(cls, settings: Settings, ends: clients.BrokerMetadata) -> Self:
        """Create the log if necessary, and the producer. Raise `TocsinError` if the job cannot use them."""
        return cls(settings, open_alert_topic(settings, ends))

    def read_position(self, ends: clients.BrokerMetadata) -> Position | None:
        """Return the committed position, or None if the log has never been used.

        Raises
        ------
        TocsinError
            The log or its offsets were lost or changed.
        """
        name, committed = self.topic.topic, self.producer.committed
        end = ends.of_all_records(name)[0]
        if not committed and not end:
            return None
        if _LOG not in committed:
            lost = f"the offsets of the group {self.producer.name} have expired or were deleted"
            raise self._lost(f"the topic {name} was deleted, or topics.alerts has changed" if committed else lost)
        try:
            position = _position_decoder.decode(self.producer.read_metadata())
        except msgspec.DecodeError:
            position = None
        if position is None or position.offset != committed[_LOG]:
            raise self._lost(f"the offsets of the group {self.producer.name} were changed")
        if position.log != self.topic.id or position.offset > end or position.start < ends.beginnings(name)[0]:
            raise self._lost(f"the topic {name} was recreated or has lost records")
        self.producer.metadata = msgspec.json.encode(position).decode()
        return position

    def commit(self, rows: Sequence[Row], position: Position, indexed: int = 0) -> CommitResult:
        """Commit rows and a position. ``indexed`` is the job's offset in the first partition of the subscriptions."""
        offsets = {_LOG: position.offset, _WITNESS: indexed}  # a current offset shows no lag in monitoring tools
        return self.producer.commit_at(rows, offsets, msgspec.json.encode(position).decode())

    def reset(self, ends: clients.BrokerMetadata) -> Position:
        """Start from an empty state at the end of the log, and return that position."""
        end = ends.of_all_records(self.topic.topic)[0]
        self.commit([], position := Position(self.topic.id, end, start=end))
        if end:
            with suppress(TocsinError):  # the stage reports it after its first snapshot
                delete_records(self._settings, end)
        return position

    def _lost(self, cause: str) -> TocsinError:
        return TocsinError(
            f"the state of the alert policies is lost, because {cause}; undo that, or run 'tocsin alerts reset' to let "
            f"every policy start from nothing"
        )
