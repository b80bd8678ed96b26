"""The routes that list, read, write and delete subscriptions."""

from contextlib import suppress
from datetime import datetime
from functools import partial
from http import HTTPStatus
from typing import Annotated, Any

import msgspec
from fastapi import APIRouter, Query, Response
from starlette.convertors import PathConvertor, register_url_convertor

from tocsin.index.api.results import Subscription
from tocsin.schemas import records
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.schemas.codecs.wire_subscription import SubscriptionFields
from tocsin.schemas.errors import TocsinError, ValidationError
from tocsin.schemas.limits import NO_LIMITS
from tocsin.schemas.semantics.lint.admission import admit_subscription
from tocsin.stream.apps.client.results import Receipt, UpdateReceipt
from tocsin.stream.apps.client.scope_guard import guard_scope
from tocsin.stream.apps.client.writing.encoding import require_json
from tocsin.stream.apps.server.backend import Backend, BackendParameter
from tocsin.stream.apps.server.policy_schema import AlertPolicy
from tocsin.stream.apps.server.preconditions import PreconditionsParameter, tag_of
from tocsin.stream.apps.server.request_rules import TIMEOUT, OptionalTimeout, Route
from tocsin.stream.apps.server.wire import SCHEMAS, Body, RequestError, decode_body, json_response
from tocsin.stream.base.config.secrets import redact
from tocsin.stream.monitoring.counts.store import alert_counts, match_counts


class _IdConvertor(PathConvertor):
    regex = "(?s:.+)"  # Starlette's own pattern would take "a\n" for the id "a"


register_url_convertor("id", _IdConvertor())

router = APIRouter(tags=["subscriptions"], route_class=Route)

Wait = Annotated[bool, Query(description="Respond only when the job has applied the change.")]
Timeout = Annotated[float, TIMEOUT]

_fields_decoder = msgspec.json.Decoder(dict[str, msgspec.Raw])


class SubscriptionRecord(SubscriptionFields, kw_only=True):
    """A subscription as on the subscriptions topic, with one of filter, expression, event_pattern and bool_query."""

    expression: dict[str, Any] | None = None
    alert: AlertPolicy | None = None


class SubscriptionUpdate(SubscriptionRecord, kw_only=True):
    """A subscription record, or a subscription as the API returns it. ``activity`` and ``etag`` are ignored."""

    id: str | None = None
    activity: Any = None
    etag: Any = None


class SubscriptionPatch(msgspec.Struct, forbid_unknown_fields=True):
    """The field that can be changed without sending the whole subscription."""

    paused: bool


_patch_decoder = msgspec.json.Decoder(SubscriptionPatch)


class AlertActivity(msgspec.Struct):
    """The keys that a policy remembers, and its alerts, suppressed matches and evicted keys since it was set.

    ``late`` counts the events that were too old, and ``unrelated`` the runs that lapsed after an event which lacks an
    attribute of the filter. ``ignored`` counts the matches without the key or a usable number.
    """

    keys: int = 0
    alerts: int = 0
    suppressed: int = 0
    evicted: int = 0
    late: int = 0
    unrelated: int = 0
    ignored: int = 0


class Activity(msgspec.Struct):
    """About how often a subscription has matched, and when it last did. Only one with a policy has ``alert``."""

    matches: int = 0
    last_match: datetime | None = None
    alert: AlertActivity | msgspec.UnsetType = msgspec.UNSET


class AcceptedSubscription(Subscription, frozen=True):
    """A subscription with its filter in canonical form. ``activity`` is null if the server cannot read the counts.

    Send ``etag`` in the header If-Match to change only this version.
    """

    activity: Activity | None = None
    etag: str = ""


class SubscriptionPage(msgspec.Struct):
    """Subscriptions in the order of their ids. ``next`` is the ``after`` of the next page, or null on the last."""

    subscriptions: list[AcceptedSubscription]
    next: str | None


@router.get("/subscriptions", **SCHEMAS.route(SubscriptionPage))
def list_subscriptions(
    backend: BackendParameter,
    after: Annotated[str | None, Query(description="Start after this id.")] = None,
    limit: Annotated[int, Query(ge=1, le=1000)] = 100,
    label: Annotated[tuple[str, ...], Query(description="Require a label, as NAME=VALUE. Repeatable.")] = (),
    timeout: OptionalTimeout = None,
    prefix: Annotated[str, Query(description="Require this start of the id.")] = "",
) -> Response:
    """Return a page of the subscriptions that the job has accepted."""
    labels = parse_labels(label)
    backend.require_brokers(timeout)
    found = backend.client.subscriptions(after=after, limit=limit + 1, labels=labels, prefix=prefix)
    last = found[limit - 1].id if len(found) > limit else None
    return json_response(SubscriptionPage(_with_activity(backend, found[:limit]), last))


# Browsers resolve the ids "." and ".." in a path, even percent-encoded. So each route also takes the id in the query.
@router.get("/subscription", name="get_subscription_by_query", **SCHEMAS.route(AcceptedSubscription))
@router.get("/subscriptions/{id:id}", **SCHEMAS.route(AcceptedSubscription))
def get_subscription(backend: BackendParameter, id: str, timeout: OptionalTimeout = None) -> Response:
    """Return one subscription."""
    backend.require_brokers(timeout)
    (found,) = _with_activity(backend, [require_subscription(backend, id)])
    return json_response(found, headers={"ETag": found.etag})


@router.put("/subscription", name="put_subscription_by_query", **SCHEMAS.route(UpdateReceipt, SubscriptionUpdate))
@router.put("/subscriptions/{id:id}", **SCHEMAS.route(UpdateReceipt, SubscriptionUpdate))
def put_subscription(
    backend: BackendParameter,
    id: str,
    body: Body,
    conditions: PreconditionsParameter,
    wait: Wait = True,
    timeout: Timeout = 30,
) -> Response:
    """Add a subscription, or replace the one with this id. Returns the record's position in the topic.

    If the subscription has a scope, repeat that, or remove it with the scope "true".
    """
    require_json(backend.settings.subscriptions.format)
    client, record, warnings = backend.client, _record_of(id, body), list[str]()
    admit_subscription(id, record, backend.settings.limits, client.editing.accepted_lookup(), warnings.append)

    def guard(accepted: records.Subscription | None = None) -> bytes:
        nonlocal record
        if conditions is not None:
            conditions.check(id, accepted)
        record = guard_scope(client, id, record, "the field scope", lambda text: warnings.append(redact(text)))
        return record

    if conditions is None:
        at: Receipt = client.subscribe(id, guard(), wait=wait, timeout=timeout)
    else:
        at = client.editing.edit(id, guard, wait, timeout)
    return _written(backend, id, record, UpdateReceipt(at.topic, at.partition, at.offset, tuple(warnings)))


@router.patch("/subscription", name="patch_subscription_by_query", **SCHEMAS.route(Receipt, SubscriptionPatch))
@router.patch("/subscriptions/{id:id}", **SCHEMAS.route(Receipt, SubscriptionPatch))
def patch_subscription(
    backend: BackendParameter,
    id: str,
    body: Body,
    conditions: PreconditionsParameter,
    wait: Wait = True,
    timeout: Timeout = 30,
) -> Response:
    """Pause or resume a subscription. This fails rather than undo a concurrent change."""
    paused, editing, record = decode_body(_patch_decoder, body).paused, backend.client.editing, b""
    require_json(backend.settings.subscriptions.format)
    require_subscription(backend, id)

    def change(accepted: records.Subscription | None) -> bytes:
        nonlocal record
        if conditions is not None:
            conditions.check(id, accepted)
        record = editing.paused_record(id, accepted, paused)
        return record

    receipt = editing.edit(id, change, wait, timeout)
    return _written(backend, id, record, receipt)


@router.delete("/subscription", name="delete_subscription_by_query", **SCHEMAS.route(Receipt))
@router.delete("/subscriptions/{id:id}", **SCHEMAS.route(Receipt))
def delete_subscription(
    backend: BackendParameter, id: str, conditions: PreconditionsParameter, wait: Wait = True, timeout: Timeout = 30
) -> Response:
    """Remove a subscription. An unknown id is not an error. Returns the tombstone's position in the topic."""
    if conditions is not None:
        return json_response(backend.client.editing.edit(id, partial(conditions.check, id), wait, timeout))
    return json_response(backend.client.unsubscribe(id, wait=wait, timeout=timeout))


def parse_labels(pairs: tuple[str, ...]) -> dict[str, str]:
    """Return the labels that the query parameter ``label`` requires."""
    if not all("=" in pair for pair in pairs):
        raise ValidationError("request.invalid", "a label has no value; write it as NAME=VALUE", "label")
    labels = dict(pair.split("=", 1) for pair in pairs)
    if len(labels) < len(set(pairs)):
        raise ValidationError("request.invalid", "a label is given with two values; give each label once", "label")
    return labels


def require_subscription(backend: Backend, id_: str) -> Subscription:
    """Return an accepted subscription, or end the request."""
    found = backend.client.get(id_)
    if found is None:
        message = f"there is no subscription {id_!r:.80}; it was removed, was rejected, or is not indexed yet"
        raise RequestError(HTTPStatus.NOT_FOUND, "not_found", message)
    return found


def _written(backend: Backend, id_: str, record: bytes, receipt: Receipt) -> Response:
    """Return a receipt with the record's own tag. A lookup could already find someone else's change."""
    return json_response(receipt, headers={"ETag": tag_of(decode_subscription(id_, record, NO_LIMITS))})


def _record_of(id_: str, body: bytes) -> bytes:
    """Remove the fields that a lookup adds to a subscription record."""
    try:
        fields = _fields_decoder.decode(body)
        given = msgspec.json.decode(fields.get("id", b"null"))
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return body  # the subscription's decoder explains what is wrong
    if given not in (None, id_):
        message = f"the body has the id {given!r:.80}, but the URL has {id_!r:.80}; remove it from the body"
        raise ValidationError("request.invalid", message, "$.id")
    record = {name: value for name, value in fields.items() if name not in ("id", "activity", "etag")}
    return body if len(record) == len(fields) else msgspec.json.encode(record)


def _with_activity(backend: Backend, subscriptions: list[Subscription]) -> list[AcceptedSubscription]:
    counts = alerts = None
    with suppress(TocsinError):  # damaged counts must not hide the subscriptions
        counts = match_counts(backend.settings, [subscription.id for subscription in subscriptions])
        alerts = alert_counts(backend.settings, [one.id for one in subscriptions if one.alert is not None])

    def activity(subscription: Subscription) -> Activity | None:
        if counts is None:
            return None
        count = counts.get(subscription.id)
        found = Activity() if count is None else Activity(count.matches, count.last_match)
        if subscription.alert is not None and alerts is not None:
            own = alerts.get(subscription.id)
            found.alert = msgspec.convert(own, AlertActivity, from_attributes=True) if own else AlertActivity()
        return found

    return [
        AcceptedSubscription(**msgspec.structs.asdict(one), activity=activity(one), etag=tag_of(one))
        for one in subscriptions
    ]
