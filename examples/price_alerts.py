"""Price alerts for end users: a FastAPI application with a page on which each user watches some products.

    python examples/price_alerts.py                        # with a job in memory; then open http://127.0.0.1:8000
    python examples/price_alerts.py --config tocsin.toml   # with the job that has these settings

It needs the extra ``serve``, and ``job.include_event`` to show prices. The user's name is part of the URL; a real
service would take it from its login.
"""

import argparse
import asyncio
import json
import logging
import sqlite3
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any

import uvicorn
from fastapi import APIRouter, Body, Depends, FastAPI, Request
from fastapi import Path as PathPart
from fastapi.responses import FileResponse, JSONResponse

import tocsin
from tocsin.testing import AsyncMemoryClient

PREFIX = "price-alerts/"
"""Keeps this application's subscriptions and notifications apart from those of others on the same job."""

GROUP = "price-alerts"
RETRY_SECONDS = 5

STATUS_CODES = {tocsin.ValidationError: 422, tocsin.NotFoundError: 404, tocsin.ConflictError: 409}


class Inbox:
    """The alerts that users have received, in SQLite."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._run("CREATE TABLE IF NOT EXISTS inbox (id PRIMARY KEY, user, product, price_limit, shop, status)")
        for column in ("price", "time"):
            with suppress(sqlite3.OperationalError):  # the file has it already
                self._run(f"ALTER TABLE inbox ADD {column}")

    def add(self, notification: tocsin.Notification) -> None:
        """Store an alert once. A group repeats some after a crash, and the primary key drops those."""
        # An alert with a reason follows the user's own edit, pause or removal, and says nothing about the price.
        if (alert := notification.alert) and not alert.reason:
            event, labels = notification.event, notification.labels
            id_ = f"{event.topic}/{event.partition}/{event.offset}/{notification.subscription}"
            row = id_, labels["user"], labels["product"], labels["limit"], str(alert.key["shop"][0]), alert.status
            price = json.loads(bytes(notification.event_body or b"{}")).get("price")
            shown = format_price(price) if isinstance(price, int | float) else None
            self._run("INSERT OR IGNORE INTO inbox VALUES (?, ?, ?, ?, ?, ?, ?, ?)", *row, shown, event.time)

    def of(self, user: str) -> list[dict[str, str | None]]:
        """Return a user's latest alerts, newest first."""
        columns = "product, price_limit AS 'limit', shop, status, price, time"
        return self._run(f"SELECT {columns} FROM inbox WHERE user = ? ORDER BY rowid DESC LIMIT 50", user)

    def _run(self, statement: str, *values: str | None) -> list[Any]:
        with closing(sqlite3.connect(self._file)) as database, database:
            database.row_factory = sqlite3.Row
            return list(map(dict, database.execute(statement, values)))


async def fill_inbox(client: tocsin.AsyncClient, inbox: Inbox) -> None:
    """Store this application's alerts until cancelled. Each is committed only after it is stored."""
    while True:
        try:
            async with client.notifications(prefix=PREFIX, group=GROUP, auto_commit=False) as stream:
                async for notification in stream:
                    await asyncio.to_thread(inbox.add, notification)
                    await stream.commit()
        except tocsin.TocsinError, sqlite3.Error:
            logging.exception("cannot fill the inbox; trying again")
        await asyncio.sleep(RETRY_SECONDS)


def format_price(price: float) -> str:
    """Return a price with all its decimal places, and at least two."""
    exact = f"{Decimal(repr(price)):f}"
    return exact if len(exact.partition(".")[2]) > 2 else f"{price:.2f}"


async def _client_of(request: Request) -> Any:
    client = request.app.state.client
    if isinstance(client, AsyncMemoryClient):  # it is made for tests, so its clock moves only when it is told to
        with suppress(ValueError):  # another request has moved it further
            await client.advance(datetime.now(UTC))
    return client


Client = Annotated[tocsin.AsyncClient, Depends(_client_of)]
# A name in any script. It has no slash, so no user can form another's ids.
User = Annotated[str, PathPart(pattern=r"^[\p{L}\p{N}_][\p{L}\p{M}\p{N}_\p{Zs}.'\u2019\u200c\u30fb-]{0,29}$")]
Name = Annotated[str, Body(min_length=1, max_length=50)]
Price = Annotated[float, Body(ge=0, le=1e9)]

api = APIRouter(prefix="/api")


@api.put("/users/{user}/alerts")
async def watch(client: Client, user: User, product: Name, limit: Price) -> tocsin.Receipt:
    """Add or change the user's alert for a product."""
    # Notify once when a shop's price falls to the limit, and once when it rises again.
    policy: tocsin.AlertPolicy = {
        "per": "shop",
        "on_change": True,
        "until": t"price > {limit}",
        "resolved": True,
        "epoch": str(limit),  # a new limit starts afresh; otherwise a shop that was cheap would not notify again
    }
    return await client.subscribe(
        f"{PREFIX}{user}/{product}",
        t"price <= {limit}",
        # Other products neither match nor end a run. A bound value stays a value, whatever quotes it contains.
        scope=t"product = {product} and shop exists",
        labels={"user": user, "product": product, "limit": format_price(limit)},
        alert=policy,
        wait=True,
    )


@api.patch("/users/{user}/alerts")
async def set_paused(client: Client, user: User, product: Name, paused: Annotated[bool, Body()]) -> tocsin.Receipt:
    """Pause or resume an alert."""
    return await (client.pause if paused else client.resume)(f"{PREFIX}{user}/{product}", wait=True)


@api.delete("/users/{user}/alerts")
async def unwatch(client: Client, user: User, product: str) -> tocsin.Receipt:
    """Remove an alert."""
    return await client.unsubscribe(f"{PREFIX}{user}/{product}", wait=True)


@api.get("/users/{user}/alerts")
async def list_alerts(client: Client, user: User) -> list[tocsin.Subscription]:
    """Return the user's alerts."""
    return await client.subscriptions(prefix=f"{PREFIX}{user}/")


@api.get("/users/{user}/cheap")
async def list_cheap(client: Client, user: User) -> list[tocsin.Incident]:
    """Return an incident for each shop at which one of the user's products is cheap now."""
    return [one for one in await client.firing(labels={"user": user}) if one.id.startswith(PREFIX)]


@api.get("/users/{user}/inbox")
def read_inbox(request: Request, user: User) -> Any:
    """Return the alerts that the user has received."""
    return request.app.state.inbox.of(user)


@api.post("/prices")
async def report_price(client: Client, product: Name, shop: Name, price: Price) -> tocsin.Receipt:
    """Publish a shop's price. The key keeps the prices of one shop in order."""
    return await client.publish({"product": product, "shop": shop, "price": price}, key=shop)


def create_app(client: tocsin.AsyncClient, database: Path) -> FastAPI:
    """Return the application. It closes the client when it stops."""

    @asynccontextmanager
    async def lifespan(app: FastAPI) -> AsyncIterator[None]:
        async with client, asyncio.TaskGroup() as tasks:
            filling = tasks.create_task(fill_inbox(client, app.state.inbox))
            yield
            filling.cancel()

    def report_error(request: Request, error: Exception) -> JSONResponse:
        status = next((code for kind, code in STATUS_CODES.items() if isinstance(error, kind)), 503)
        return JSONResponse({"detail": str(error)}, status)

    app = FastAPI(title="Price alerts", lifespan=lifespan)
    app.state.client, app.state.inbox = client, Inbox(database)
    app.add_exception_handler(tocsin.TocsinError, report_error)
    app.add_route("/", lambda _: FileResponse(Path(__file__).with_suffix(".html")))
    app.include_router(api)
    return app


def main() -> None:
    """Serve the application on this machine."""
    parser = argparse.ArgumentParser(description="Price alerts for end users.")
    parser.add_argument("--config", help="the settings of a running job; without them, a job runs in memory")
    parser.add_argument("--inbox", type=Path, default=Path("inbox.db"), help="the database to use with --config")
    parser.add_argument("--port", type=int, default=8000)
    arguments = parser.parse_args()
    if arguments.config:
        uvicorn.run(create_app(tocsin.AsyncClient(config=arguments.config), arguments.inbox), port=arguments.port)
    else:
        with tempfile.TemporaryDirectory() as folder:
            client = AsyncMemoryClient(settings={"job.include_event": True})
            uvicorn.run(create_app(client, Path(folder, "inbox.db")), port=arguments.port)


if __name__ == "__main__":
    main()
