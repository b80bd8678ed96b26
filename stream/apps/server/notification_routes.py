"""The routes that stream new notifications and list recent ones."""

import heapq
from collections.abc import Iterator
from itertools import chain
from typing import Annotated

import msgspec
from fastapi import APIRouter, Depends, Query, Response

from tocsin.schemas.records import Notification
from tocsin.stream.apps.client.connection import Connection
from tocsin.stream.apps.client.reading.notification_filter import NotificationFilter
from tocsin.stream.apps.client.reading.reader import read_topic
from tocsin.stream.apps.client.reading.streams import decode_matches, read_as_json
from tocsin.stream.apps.server.backend import BackendParameter
from tocsin.stream.apps.server.notification_stream import EVENT_STREAM, EventStream, Listener
from tocsin.stream.apps.server.request_rules import Route
from tocsin.stream.apps.server.subscription_routes import parse_labels
from tocsin.stream.apps.server.wire import SCHEMAS, Error, json_response
from tocsin.stream.base.common import deadline

OFFSETS_PER_NOTIFICATION = 4
"""How far back to read for each wanted notification. Transaction markers and aborted records take offsets too."""

FILTERED_OFFSETS = 2000
"""How far back to read each partition if there is a filter."""

router = APIRouter(tags=["notifications"], route_class=Route)


class RecentNotifications(msgspec.Struct):
    """Notifications, newest first."""

    notifications: list[Notification]


async def _parse_filter(
    subscription: Annotated[str | None, Query(description="Choose only the matches of this id.")] = None,
    label: Annotated[tuple[str, ...], Query(description="Require a label, as NAME=VALUE. Repeatable.")] = (),
    prefix: Annotated[str, Query(description="Require this start of the id.")] = "",
) -> NotificationFilter:
    return NotificationFilter.of(subscription, prefix, parse_labels(label))


Chosen = Annotated[NotificationFilter, Depends(_parse_filter)]


@router.get("/notifications", **SCHEMAS.route(str, media_type=EVENT_STREAM))
def stream_notifications(
    backend: BackendParameter,
    chosen: Chosen,
    rate: Annotated[float | None, Query(gt=0, le=100, description="Skip all but this many per second.")] = None,
    burst: Annotated[int, Query(ge=1, le=1000, description="With rate, let this many pass after a quiet time.")] = 1,
) -> Response:
    """Stream new notifications as server-sent events: ``ready`` once, a ``notification`` per match, or an ``error``.

    With a filter, it reads all output topics. With a rate, ``skipped`` has the count of those that were left out.
    """
    listener = Listener(chosen, rate, burst)
    backend.feed.add(listener)
    if deadline.has_passed():  # the request may have been abandoned, and then nothing would end the listener
        listener.end(Error("unavailable", "the brokers did not answer in time; connect again"))
    return EventStream(listener)


@router.get("/notifications/recent", **SCHEMAS.route(RecentNotifications))
def list_recent_notifications(
    backend: BackendParameter, chosen: Chosen, limit: Annotated[int, Query(ge=1, le=100)] = 20
) -> Response:
    """Return the latest notifications. A filter searches the last 2,000 offsets of each output partition."""
    connection = backend.client.connection
    offsets = FILTERED_OFFSETS if chosen.is_set else limit * OFFSETS_PER_NOTIFICATION
    with backend.reading():
        names = backend.client.notification_topics(None, chosen.is_set)
        found = chain.from_iterable(
            _read_tail(connection, name, offsets) for name in filter(connection.has_topic, names)
        )
        latest = heapq.nlargest(limit, (one for one in found if chosen.includes(one[1])), key=lambda one: one[0])
    return json_response(RecentNotifications([notification for _, notification in latest]))


def _read_tail(connection: Connection, topic: str, offsets: int) -> Iterator[tuple[tuple[int, int], Notification]]:
    """Yield the matches in the last offsets of each partition, each after its record's timestamp and offset."""
    end = connection.stable_end(topic)
    start = {partition: max(0, offset - offsets) for partition, offset in end.items()}
    for record in chain.from_iterable(read_topic(connection, topic, end, start)):
        for match in decode_matches(read_as_json(record)) or ():
            yield (record.timestamp()[1], record.offset() or 0), match
