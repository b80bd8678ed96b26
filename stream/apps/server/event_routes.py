"""The route that publishes events."""

from datetime import datetime
from http import HTTPStatus
from typing import Annotated, Any

from fastapi import APIRouter, Query, Response

from tocsin.schemas.errors import ValidationError
from tocsin.stream.apps.client.results import Receipt
from tocsin.stream.apps.client.writing.events import parse_headers
from tocsin.stream.apps.server.backend import BackendParameter
from tocsin.stream.apps.server.request_rules import Route
from tocsin.stream.apps.server.wire import SCHEMAS, Body, RequestError, json_response
from tocsin.stream.base.config.settings import Settings

router = APIRouter(tags=["events"], route_class=Route)


@router.post("/events", **SCHEMAS.route(Receipt, dict[str, Any]))
def publish_event(
    backend: BackendParameter,
    body: Body,
    key: Annotated[str | None, Query(description="The record's key. Events with one key stay in order.")] = None,
    header: Annotated[tuple[str, ...], Query(description="A header of the record, as NAME=VALUE. Repeatable.")] = (),
    timestamp: Annotated[datetime | None, Query(description="The event's time, with a zone. By default now.")] = None,
) -> Response:
    """Validate the event in the body and send it to the first of ``topics.events``. Returns its position there."""
    if (format_ := published_format(backend.settings)) != "json":
        message = f"this route writes JSON, but its topic has the format {format_}; use a Kafka producer for that"
        raise RequestError(HTTPStatus.CONFLICT, "request.format", message)
    try:
        headers = parse_headers(header)
    except ValueError as error:
        raise ValidationError("request.invalid", str(error), "header") from None
    return json_response(backend.client.publish(body, key=key, headers=headers, timestamp=timestamp))


def published_format(settings: Settings) -> str:
    """Return the format of the topic that gets the published events."""
    return settings.events.of_topic(settings.topics.event_topics[0]).format
