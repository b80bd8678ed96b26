"""Builds the encoders of notifications: JSON, plain Avro, or Avro with a schema registry prefix."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cache
from typing import Literal, NamedTuple

import msgspec

from tocsin.schemas.codecs.avro_notification import SCHEMA_FILES, AvroNotificationEncoder, Emit
from tocsin.schemas.codecs.avro_schemas import bundled_schema
from tocsin.schemas.codecs.notification_codec import (
    encode_event_notification,
    encode_event_ref,
    encode_notification,
    event_ref,
)
from tocsin.schemas.codecs.registry.framing import add_registry_prefix
from tocsin.stream.records.avro_columns import AvroColumns
from tocsin.stream.records.columns import ColumnFormat
from tocsin.stream.records.json_columns import JsonColumns
from tocsin.stream.records.registry import RegistryClient

MAX_RECORD_BYTES = 64_000_000


class Encoding(msgspec.Struct, frozen=True):
    """How to write notifications. It is hashable, so that each worker can cache its encoder.

    Attributes
    ----------
    format
        As in the setting ``notifications.format``.
    headers
        The names of the event headers to copy. A name that ends in ``*`` is a prefix.
    subject, registry
        For ``avro_registry``, the schema's subject and the registry client's configuration.
    topic, outputs
        The default topic, and the others that a subscription may name.
    max_bytes
        A record that lists matches stops listing them once it is larger than this. It must be at least the producer's
        ``message.max.bytes``, so that such a record becomes a dead letter.
    lists_ids
        Whether a forwarded record gets a header with the ids that matched.
    max_body_bytes
        An event's body is cut off once it is larger than this. It must be at least ``message.max.bytes`` too.
    """

    format: Literal["json", "avro", "avro_registry"] = "json"
    headers: tuple[str, ...] = ()
    subject: str = ""
    registry: tuple[tuple[str, str], ...] = ()
    topic: str = ""
    outputs: tuple[str, ...] = ()
    max_bytes: int = MAX_RECORD_BYTES
    lists_ids: bool = False
    max_body_bytes: int = 2_000_000


class NotificationEncoder(NamedTuple):
    """Encodes an event's reference, one match, or all matches of an event. It is the reference for `ColumnFormat`."""

    reference: Callable[[str, int, int, bytes | None, int], msgspec.Raw]
    match: Callable[[bytes, int, int, msgspec.Raw, bytes, msgspec.Raw | None], bytes]
    event: Callable[[msgspec.Raw, Iterable[tuple[bytes, int, bytes]], msgspec.Raw | None], bytes]


def column_format(encoding: Encoding) -> ColumnFormat:
    """Return the columnar encoder, which the job uses."""
    return JsonColumns() if encoding.format == "json" else AvroColumns()


@cache
def notification_encoder(encoding: Encoding, emit: Emit) -> NotificationEncoder:
    """Return the per-record encoder for the default topic; raises like `schema_prefix`."""
    if encoding.format == "json":
        return NotificationEncoder(_json_reference, encode_notification, encode_event_notification)
    avro = AvroNotificationEncoder(schema_prefix(encoding, emit) if encoding.format == "avro_registry" else b"")
    return NotificationEncoder(avro.reference, avro.match, avro.event)


@cache
def schema_prefix(encoding: Encoding, emit: Emit, topic: str = "") -> bytes:
    """Return the registry prefix of a topic's notifications, registering their schema if necessary.

    A topic that is not listed gets the default topic's prefix. Either its notifications become dead letters, or only a
    prefix admits it, and then a subject that rejects the schema must not stop the job.

    Raises
    ------
    RegistryUnavailable
        The schema registry did not respond.
    TocsinError
        The registry rejected the schema.
    """
    subject = f"{topic}-value" if topic in encoding.outputs else encoding.subject
    return add_registry_prefix(_client(encoding.registry).register(subject, bundled_schema(SCHEMA_FILES[emit])), b"")


@cache
def _client(properties: tuple[tuple[str, str], ...]) -> RegistryClient:
    return RegistryClient(dict(properties))


def _json_reference(topic: str, partition: int, offset: int, key: bytes | None, millis: int) -> msgspec.Raw:
    return encode_event_ref(event_ref(topic, partition, offset, key, millis))
