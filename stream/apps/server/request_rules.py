"""The rules that every route of the API follows: known parameters, a time limit, and room for other requests.

A route needs no code for them. It runs on a thread of its own, and its calls to the client end at the deadline.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import contextmanager
from functools import partial, wraps
from http import HTTPStatus
from inspect import iscoroutinefunction
from typing import Annotated, Any, get_origin
from urllib.parse import unquote_to_bytes

from anyio.to_thread import current_default_thread_limiter, run_sync
from fastapi import Depends, Query, Request
from fastapi.dependencies.models import Dependant
from fastapi.routing import APIRoute

from tocsin.schemas.errors import TocsinError, ValidationError
from tocsin.stream.apps.server.wire import RequestError
from tocsin.stream.base.common import deadline

GET_SECONDS, OTHER_SECONDS = 10.0, 30.0
ROUTE_SECONDS = {
    **dict.fromkeys(("list_subscriptions", "get_subscription", "explain"), 120.0),  # the first copies the state topic
    "match": 120.0,  # the first may have to compile the kernels
    "list_firing": 120.0,  # it may have to replay the alert log
    "get_status": 30.0,  # it may have to wait for both a silent job and silent brokers
}
"""Exceptions to these default time limits, by the name of the route's function."""

MIN_SECONDS = 1.0
"""With a shorter timeout, a change should still reach the brokers."""

GRACE_SECONDS = 1.0
"""How long after its deadline a route may take to report the cause. Then it is abandoned."""

MAX_REQUESTS = 400
"""Leaves some of the server's connections for notification streams, the console's files and the status."""

MAX_CHANGES = 320
"""Changes wait while the job is stopped, and must leave room for the routes that do not need it."""

MAX_LISTINGS = 16
"""Requests for what is firing share one replay of the alert log, and must not pile up behind it."""

TIMEOUT = Query(gt=0, le=120, description="The time limit in seconds. The default depends on the route.")
OptionalTimeout = Annotated[float | None, TIMEOUT]


async def _apply(request: Request, timeout: OptionalTimeout = None) -> AsyncIterator[None]:
    _check_encoding(request)
    _check_parameters(request)
    name = request.scope["endpoint"].__name__
    default = ROUTE_SECONDS.get(name, GET_SECONDS if request.method == "GET" else OTHER_SECONDS)
    seconds = max(MIN_SECONDS, timeout or default)
    # With the default of 40 threads, further requests would queue behind those that wait.
    current_default_thread_limiter().total_tokens = 2 * MAX_REQUESTS
    lifetime = request.app.state.backend.lifetime
    with _admitted(request), deadline.within(seconds, lifetime):
        try:
            async with asyncio.timeout(seconds + GRACE_SECONDS) as limit:
                yield
        except TimeoutError:
            if not limit.expired():  # a WaitTimeout
                raise
            raise TocsinError(
                f"the request did not finish within {seconds:g} s, and what it has sent to Kafka may still take "
                f"effect; check 'tocsin status', or allow a longer timeout"
            ) from None
        except asyncio.CancelledError:  # Uvicorn's way to end a request at shutdown, which would log a stack trace
            if lifetime.left():
                raise
            raise TocsinError("the server is stopping; send the request again") from None


# The scope ends before the response is sent, so the time limit does not end a stream.
RULES = Depends(_apply, scope="function")


class Route(APIRoute):
    """A route whose thread is abandoned at the time limit. From AnyIO 4.17 on, FastAPI's own call would wait for it."""

    def __init__(self, path: str, endpoint: Callable[..., Any], **options: Any) -> None:
        @wraps(endpoint)
        async def run_in_thread(**arguments: Any) -> Any:
            return await run_sync(partial(endpoint, **arguments), abandon_on_cancel=True)

        super().__init__(path, endpoint if iscoroutinefunction(endpoint) else run_in_thread, **options)


def _check_encoding(request: Request) -> None:
    """Reject invalid UTF-8. The framework would replace it, so that different ids became the same."""
    try:
        unquote_to_bytes(request.scope["raw_path"] + b"?" + request.scope["query_string"]).decode()
    except UnicodeDecodeError:
        raise ValidationError("request.invalid", "the URL is not valid UTF-8; percent-encode text as UTF-8") from None


def _check_parameters(request: Request) -> None:
    """Reject parameters that would be ignored, as an ignored filter widens the result."""
    is_repeatable = dict(_parameters(request.scope["route"].dependant)) | {"timeout": False}
    for name, count in Counter(name for name, _ in request.query_params.multi_items()).items():
        if name not in is_repeatable:
            message = f"unknown parameter {name!r:.80}; expected one of: {', '.join(is_repeatable)}"
            raise ValidationError("request.invalid", message, name[:80])
        if count > 1 and not is_repeatable[name]:
            raise ValidationError("request.invalid", f"{name} is given {count} times; give it once", name)


def _parameters(dependant: Dependant) -> Iterator[tuple[str, bool]]:
    for field in dependant.query_params:
        yield field.alias, get_origin(field.field_info.annotation) in (tuple, list)
    for dependency in dependant.dependencies:
        yield from _parameters(dependency)


@contextmanager
def _admitted(request: Request) -> Iterator[None]:
    running: Counter[str] = request.app.state.running
    limits = {} if request.scope["path"] == "/api/status" else {"requests": MAX_REQUESTS}
    if request.method in ("PUT", "PATCH", "DELETE"):
        limits["changes"] = MAX_CHANGES
    if request.scope["path"] == "/api/firing":
        limits["listings of what is firing"] = MAX_LISTINGS
    for kind, most in limits.items():
        if running[kind] >= most:
            message = f"{most} {kind} are in progress; check 'tocsin status', and send this one again later"
            raise RequestError(HTTPStatus.TOO_MANY_REQUESTS, "request.limit", message, {"Retry-After": "1"})
    running.update(limits.keys())
    try:
        yield
    finally:
        running.subtract(limits.keys())
