"""Code that earlier releases offered, and that Tocsin itself no longer uses."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, date, datetime, time
from decimal import Decimal
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar
from uuid import UUID

import msgspec

from tocsin.schemas.codecs.event_bodies import encode_attributes
from tocsin.schemas.codecs.json_codec import decode_event
from tocsin.schemas.codecs.scalars import bytes_value
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.semantics.lint import constants
from tocsin.schemas.semantics.logic.normal_form import _Normaliser

if TYPE_CHECKING:
    import pyarrow as pa
    from fastapi import Response

    from tocsin.index.contract.arrays import Int32s, Int64s
    from tocsin.index.events.observed.selectivity import AttributeSelectivity
    from tocsin.index.primitives.columns.byte_rows import ByteRows
    from tocsin.schemas.records import Event, Subscription
    from tocsin.schemas.semantics.logic.normal_form import PlainLeaf
    from tocsin.schemas.values import Number, Value
    from tocsin.stream.apps.server.backend import Backend
    from tocsin.stream.base.common.offsets import Offsets
    from tocsin.stream.base.config.settings import Settings
    from tocsin.stream.commit.output import CommitResult
    from tocsin.stream.kafka.formats.encoding import NotificationEncoder
    from tocsin.stream.kafka.formats.match_task import MatchTask, Record
    from tocsin.stream.kafka.formats.tally import MatchTally
    from tocsin.stream.queries.running_queries import RunningQueries
    from tocsin.stream.queries.task_commits import TaskCommits

CHECKPOINTS = "org.apache.spark.sql.execution.streaming.checkpointing.FileSystemBasedCheckpointFileManager"

MAX_NAMED_PREDICATES = constants.MAX_NAMED_PREDICATES

ANY_VALUE, MAX_VALUES = 1, 3

Counts = TypeVar("Counts")

EncodedEvent = tuple[msgspec.Raw, msgspec.Raw | None]
"""An event's encoded reference and, if ``include_event`` is set, its encoded body."""

Match = Callable[..., "list[pa.RecordBatch]"]
"""Runs passes until none is postponed, shows each one's rows to a callback, and returns those of the last."""


PREFIX_BYTES = 256

_decode_by_id = msgspec.msgpack.Decoder(tuple[bytes, bytes, bytes]).decode


class LeafKeys:
    """Assigns integer keys to plain leaves. Leaves with the same key have the same truth and the same score."""

    def __init__(self) -> None:
        self._normaliser = _Normaliser()

    def of(self, leaf: PlainLeaf) -> int:
        """Return the key of a leaf."""
        return self._normaliser.key(leaf)


def prefix_parents(group: Int32s, needles: ByteRows) -> Int32s:
    """Return, for each needle, the longest other needle in its group that is a prefix of it, or -1."""
    groups, texts, parent = group.tolist(), needles.to_list(), group.astype("int32")
    for place, text in enumerate(texts):
        other = place - 1 if place and groups[place - 1] == groups[place] else -1
        while other >= 0 and not text.startswith(texts[other]):
            other = parent.item(other)
        parent[place] = other
    return parent


def find_needles(
    haystacks: ByteRows,
    skip: int,
    first: Int64s,
    stop: Int64s,
    needles: ByteRows,
    parent: Int32s,
    long: int = PREFIX_BYTES,
) -> tuple[Int64s, Int64s]:
    """Return each haystack i with its needles from ``first[i]`` to ``stop[i]`` after its first ``skip`` bytes."""
    import numpy as np

    texts = needles.to_list()
    pairs = [
        (row, needle)
        for row, haystack in enumerate(haystacks)
        for needle in range(first[row], stop[row])
        if haystack.find(texts[needle], skip) >= 0
    ]
    rows, found = np.array(pairs, np.int64).reshape(-1, 2).T
    return rows, found


def event_parts(
    task: MatchTask, record: Record, event: Event, encoder: NotificationEncoder | None = None
) -> EncodedEvent:
    """Encode an event's reference and optional body for the per-record encoder."""
    from tocsin.stream.workers.notifications import json_body

    key, value, partition, offset, millis = record
    reference = (encoder or task.encoder).reference(task.topic, partition, offset, key, millis)
    if not task.include_event:
        return reference, None
    return reference, msgspec.Raw(json_body(value) if task.decoding.format == "json" else encode_attributes(event))


def parse_event(text: str, settings: Settings, time: str | None) -> Event:
    """Decode a JSON event. Its time is ``time`` (the text of ``--time``), or the current time."""
    from tocsin.stream.apps.cli.support.open_index import event_time

    return decode_event(text.encode(), event_time(time), settings.limits)


def run_task_commits(self: TaskCommits, match: Match, end: Offsets) -> tuple[list[pa.RecordBatch], CommitResult]:
    """Choose who commits, and match through a callback."""
    from tocsin.stream.queries.task_commits import _Progress

    if (limit := self.driver_limit(end)) is not None and self.is_within_limit(results := match(limit, None), end):
        return results, self._output.commit(results, end)
    progress = _Progress()
    with self._output.delegated():
        match(self._committing(progress, end), partial(self._settle, progress))
    return self._complete(progress, end, list)


def warn_if_constant(subscription: Subscription) -> None:
    """Warn on stderr if a filter in the mode ``all`` is always true or always false."""
    from tocsin.stream.apps.cli.support.options import print_warning

    if subscription.mode == "all" and (message := constants.describe_constant(subscription.expression)):
        print_warning(message)


def shut_down_queries(self: RunningQueries) -> None:
    """Let the running micro-batches finish, then stop the queries and Spark."""
    from tocsin.stream.spark.gateway import suppress_if_jvm_exited
    from tocsin.stream.spark.shims import gateway_of

    self.stop_queries()
    with suppress_if_jvm_exited(gateway_of(self._spark)):
        self._spark.stop()


def stream_notifications(backend: Backend, subscription: str | None = None, rate: float | None = None) -> Response:
    """Stream the new notifications of one subscription, or of all, as server-sent events."""
    from tocsin.stream.apps.client.reading.notification_filter import NotificationFilter
    from tocsin.stream.apps.server import notification_routes

    return notification_routes.stream_notifications(backend, NotificationFilter(subscription), rate)


def avro_value(scalar: Any, path: str) -> Value:
    """Convert a scalar of a record that fastavro has read with its own conversions, for use with ``flatten``.

    Raises
    ------
    ValidationError
        ``value.type``.
    """
    match scalar:
        case datetime():
            utc = scalar if scalar.tzinfo is None else scalar.astimezone(UTC).replace(tzinfo=None)
            return utc.isoformat(timespec="microseconds") + "Z"
        case time():
            return scalar.isoformat(timespec="microseconds")
        case date() | UUID():
            return str(scalar)
        case Decimal():
            return int(scalar) if abs(scalar) < 2**63 and scalar == scalar.to_integral_value() else float(scalar)
        case bytes():
            return bytes_value(scalar)
    raise ValidationError("value.type", f"a value of type {type(scalar).__name__} is not supported in an event", path)


def between_numbers(
    self: AttributeSelectivity, low: Number | None, low_in: bool, high: Number | None, high_in: bool
) -> float:
    """Estimate the fraction of events with a number in a range. None is unbounded; ``*_in`` means inclusive."""
    import numpy as np

    bounds = [[-np.inf if low is None else float(low)], [np.inf if high is None else float(high)]]
    return float(self.in_number_ranges(np.array(bounds), ~np.array([[low_in], [high_in]], np.bool_))[0])


def between_texts(
    self: AttributeSelectivity, low: str | None, low_in: bool, high: str | None, high_in: bool, guess: float
) -> float:
    """Estimate the fraction of events with a string in a range. ``guess`` is the fraction for unlisted strings."""
    import numpy as np

    from tocsin.index.primitives.columns.terms import text_bytes

    texts = [text_bytes(low or ""), text_bytes(high or "")]
    endpoint = np.array([[-1 if low is None else 0], [-1 if high is None else 1]])
    is_open = ~np.array([[low_in], [high_in]], np.bool_)
    return float(self.in_text_ranges(texts, endpoint, is_open, np.array([guess]))[0])


def add_encoded_tally(self: MatchTally, encoded: bytes, millis: int) -> None:
    """Add the result of another tally's `take_encoded`."""
    self.add_decoded(_decode_by_id(encoded), millis)
