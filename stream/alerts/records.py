"""Encodes alerts as rows of notifications."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import msgspec

from tocsin.index.alerts.messages import AlertEvent, Firing
from tocsin.index.segments.segment import NO_LABELS
from tocsin.schemas.codecs.avro_notification import ALERT_HEADER, AvroNotificationEncoder, Emit
from tocsin.schemas.codecs.notification_codec import NO_TIMESTAMP
from tocsin.stream.workers.encoding import Encoding, NotificationEncoder, notification_encoder, schema_prefix
from tocsin.stream.workers.rows import Kind
from tocsin.stream.workers.transaction_parts import Row

_headers_decoder = msgspec.msgpack.Decoder(list[tuple[str, bytes | None]])
_encode = msgspec.msgpack.Encoder().encode


def alert_rows(firings: Iterable[Firing], encoding: Encoding, emit: Emit) -> Iterator[Row]:
    """Yield a notification for each alert, keyed by its subscription id.

    Raises
    ------
    TocsinError
        As for `schema_prefix`.
    """
    encoders: dict[bytes, NotificationEncoder] = {}
    event: AlertEvent | None = None
    for _, subscription, status, key, points, cited in firings:
        id_, topic, labels = subscription.id, subscription.topic, subscription.labels or NO_LABELS
        encoder = encoders.get(topic) or encoders.setdefault(topic, _encoder(encoding, emit, topic.decode()))
        if cited is not event:
            event = cited
            millis = NO_TIMESTAMP if cited.timestamp is None else cited.timestamp // 1000
            reference = encoder.reference(*cited.origin, millis)
            body = None if cited.body is None else msgspec.Raw(cited.body)
            copied = [] if cited.headers is None else _headers_decoder.decode(cited.headers)
        if emit == "match":
            value = encoder.match(id_, points, 0, reference, labels, body)
        else:
            value = encoder.event(reference, [(id_, points, labels)], body)
        details, headers = b'{"key":%b,"status":"%b"}' % (key, status.encode()), copied
        if encoding.format == "json":
            value = b'%b,"alert":%b}' % (value[:-1], details)
        else:
            headers = [*copied, (ALERT_HEADER, details)]
        if topic or headers:
            yield Kind.NOTIFICATION_WITH_TOPIC, id_, _encode((topic.decode(), headers, value))
        else:
            yield Kind.NOTIFICATION, id_, value


def _encoder(encoding: Encoding, emit: Emit, topic: str) -> NotificationEncoder:
    if encoding.format != "avro_registry" or topic in ("", encoding.topic):
        return notification_encoder(encoding, emit)
    avro = AvroNotificationEncoder(schema_prefix(encoding, emit, topic))
    return NotificationEncoder(avro.reference, avro.match, avro.event)
