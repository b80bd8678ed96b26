"""Entity tags of subscriptions, and the headers that make a change depend on them (RFC 9110, section 13)."""

import re
from hashlib import blake2b
from http import HTTPStatus
from typing import Annotated, NamedTuple

import msgspec
from fastapi import Depends, Header

from tocsin.index.api.conversion import from_subscription_record
from tocsin.index.api.results import Subscription
from tocsin.schemas import records
from tocsin.schemas.errors import ValidationError
from tocsin.stream.apps.server.wire import RequestError

_TAG = re.compile(r'\*|(W/)?"[^"]*"')


def tag_of(subscription: Subscription | records.Subscription) -> str:
    """Return a quoted text that changes with any field of a subscription."""
    if isinstance(subscription, records.Subscription):
        subscription = from_subscription_record(subscription)
    return f'"{blake2b(msgspec.json.encode(subscription, order="sorted"), digest_size=12).hexdigest()}"'


class Preconditions(NamedTuple):
    """The tags in If-Match and in If-None-Match. An absent header has none."""

    required: set[str]
    forbidden: set[str]

    def check(self, id_: str, accepted: records.Subscription | None) -> None:
        """End the request unless the accepted version of an id meets the conditions."""
        tags = set() if accepted is None else {"*", tag_of(accepted)}
        if self.required and not self.required & tags:
            problem = "does not exist" if accepted is None else "has changed since it was read"
        elif self.forbidden & tags:
            problem = "exists already"
        else:
            return
        message = f"nothing was changed, because {id_!r:.80} {problem}; look it up, and try again"
        raise RequestError(HTTPStatus.PRECONDITION_FAILED, "request.precondition", message)


async def _read_preconditions(
    if_match: Annotated[list[str] | None, Header(description="A header: the etag to replace.")] = None,
    if_none_match: Annotated[list[str] | None, Header(description="A header: with *, the id must be new.")] = None,
) -> Preconditions | None:
    if if_match is None and if_none_match is None:
        return None
    forbidden = {tag.removeprefix("W/") for tag in _parse_tags("If-None-Match", if_none_match)}
    return Preconditions(_parse_tags("If-Match", if_match), forbidden)


def _parse_tags(name: str, lines: list[str] | None) -> set[str]:
    tags = {tag.strip() for line in lines or () for tag in line.split(",")}
    if not all(map(_TAG.fullmatch, tags)):  # ignoring the header would make the change unconditional
        raise ValidationError("request.invalid", f"{name} is invalid; send * or an etag with its quotes", name)
    return tags


PreconditionsParameter = Annotated[Preconditions | None, Depends(_read_preconditions)]
