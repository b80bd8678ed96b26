"""Recovers a job's alert state from the brokers, without the job and without writing anything."""

from __future__ import annotations

from collections import deque
from contextlib import closing
from itertools import chain

from confluent_kafka import Consumer, KafkaException

from tocsin.index.alerts.state import AlertState
from tocsin.schemas.errors import TocsinError
from tocsin.stream.alerts.log_reader import LogReader
from tocsin.stream.alerts.position import Position, decode_position, find_position, is_unused
from tocsin.stream.alerts.replay import LogReplay
from tocsin.stream.alerts.snapshots import restore
from tocsin.stream.config.query_names import ALERTS, alert_topic_of, group_of
from tocsin.stream.config.settings import Settings
from tocsin.stream.kafka import clients


def read_state(settings: Settings) -> AlertState:
    """Return the state after the last round in the log. It is empty if the job has never had a policy.

    Raises
    ------
    TocsinError
        A permission is missing, the brokers do not respond, or the log is another job's or incomplete.
    """
    name = alert_topic_of(settings)
    with clients.BrokerMetadata(settings, {name: "Read"}) as ends:
        while ends.partitions(name) and ends.of(name)[0] and (position := _usable_position(settings, ends)):
            try:
                return _replay(settings, position, ends.of(name)[0])
            except KafkaException as error:
                if position.start >= ends.beginnings(name)[0]:  # otherwise a newer snapshot has replaced these records
                    raise TocsinError(f"cannot read the alert log {name}: {error.args[0].str()}; try again") from error
    return AlertState()


def _usable_position(settings: Settings, ends: clients.BrokerMetadata) -> Position | None:
    """Return a position whose records were in the log at the start of the call, or None if the log is unused."""
    name = alert_topic_of(settings)
    beginning, position = ends.beginnings(name)[0], find_position(settings, ends)
    if position is None or position.start < beginning:  # an open transaction can hide the latest snapshot
        position = find_position(settings, ends, waits=True)
    if position is None and not is_unused(settings, ends):
        position = _committed_position(settings)
    if position is not None and position.start < beginning:
        raise TocsinError(f"the alert log {name} has lost records; starting the job tells what to do")
    return position


def _replay(settings: Settings, position: Position, end: int) -> AlertState:
    with closing(LogReader(settings, position.start)) as reader, closing(LogReplay(None)) as replay:
        messages, reader.skips_snapshots = reader.read_to(end), not position.snapshot
        earlier = restore(replay, messages, position.snapshot, None) if position.snapshot else ()
        reader.skips_snapshots = True
        for message in chain(earlier, messages):
            deque(replay.apply(message), 0)
        return replay.state


def _committed_position(settings: Settings) -> Position:
    """Return the position in the group's offsets, which is the only one that release 0.2.0 wrote."""
    name, group = alert_topic_of(settings), group_of(settings, ALERTS)
    with closing(Consumer(clients.group_reader(settings, group) | {"isolation.level": "read_uncommitted"})) as consumer:
        text = clients.request_or_raise(settings, lambda: clients.committed_metadata(consumer, name), "Describe", group)
    if (position := decode_position(text)) is None:
        raise TocsinError(f"neither the alert log {name} nor the group {group} has a position; check job.name")
    return position
