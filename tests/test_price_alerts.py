"""The example application on a client in memory: its API, and its page in Chromium."""

import re
import subprocess
import sys
import urllib.request
from contextlib import closing, suppress
from datetime import UTC, datetime, timedelta

import pytest
from fastapi.testclient import TestClient
from playwright.sync_api import expect

from examples import price_alerts
from tests.support.browser import chromium, needs_browser
from tests.support.ports import free_ports
from tests.support.waiting import wait_for
from tocsin.testing import AsyncMemoryClient

PATIENCE = 150
HOSTILE = "<b>x' or true --"


@pytest.fixture
def client():
    return AsyncMemoryClient()


@pytest.fixture
def web(client, tmp_path):
    with TestClient(price_alerts.create_app(client, tmp_path / "inbox.db")) as web:
        yield web


def watch(web, user, limit, product="kettle"):
    return web.put(f"/api/users/{user}/alerts", json={"product": product, "limit": limit})


def report(web, price, product="kettle", shop="north"):
    assert web.post("/api/prices", json={"product": product, "shop": shop, "price": price}).status_code == 200


def inbox(web, user, count):
    """Wait for this many alerts, and return their limits and statuses, oldest first."""
    wait_for(lambda: len(web.get(f"/api/users/{user}/inbox").json()) >= count, PATIENCE)
    return [(one["limit"], one["status"]) for one in reversed(web.get(f"/api/users/{user}/inbox").json())]


def test_a_new_limit_notifies_again_and_the_same_one_does_not(web):
    for limit, price in ((25, 23), (25, 22), (10, 9)):
        assert watch(web, "first", limit).status_code == 200
        report(web, price)
    assert inbox(web, "first", 2) == [("25.00", "firing"), ("10.00", "firing")]


def test_a_small_limit_keeps_its_digits(web):
    assert watch(web, "first", 0.00000644).status_code == 200
    report(web, 0.000006)
    assert inbox(web, "first", 1) == [("0.00000644", "firing")]


def test_other_products_and_users_stay_apart(web):
    for user, limit, product in (("first", 25, "kettle"), ("second", 999, HOSTILE), ("second", 5, "kettle")):
        watch(web, user, limit, product)
    report(web, 20)
    report(web, 99, "toaster")
    assert [one["key"] for one in web.get("/api/users/first/cheap").json()] == [{"shop": ["north"]}]
    report(web, 30)
    assert inbox(web, "first", 2) == [("25.00", "firing"), ("25.00", "resolved")]
    assert inbox(web, "second", 0) == []
    assert [one["labels"]["product"] for one in web.get("/api/users/second/alerts").json()] == [HOSTILE, "kettle"]


def test_a_restart_stores_each_alert_once_even_if_the_group_has_lost_its_position(client, tmp_path, monkeypatch):
    for count, (group, price) in enumerate((("a", 20), ("a", 30), ("b", 20)), 1):
        monkeypatch.setattr(price_alerts, "GROUP", group)
        with TestClient(price_alerts.create_app(client, tmp_path / "inbox.db")) as web:
            watch(web, "first", 25)
            report(web, price)
            assert [status for _, status in inbox(web, "first", count)] == ["firing", "resolved", "firing"][:count]


def test_a_price_has_the_present_time_however_long_ago_the_server_started(tmp_path):
    client = AsyncMemoryClient(now=datetime.now(UTC) - timedelta(minutes=5))
    with TestClient(price_alerts.create_app(client, tmp_path / "inbox.db")) as web:
        watch(web, "first", 25)
        before = datetime.now(UTC) - timedelta(milliseconds=1)
        report(web, 20)
        inbox(web, "first", 1)
        (alert,) = web.get("/api/users/first/inbox").json()
        (incident,) = web.get("/api/users/first/cheap").json()
    for time in (alert["time"], incident["since"]):
        assert before <= datetime.fromisoformat(time) <= datetime.now(UTC)


def test_bad_requests_get_their_status(web):
    assert [watch(web, "first", limit).status_code for limit in ("cheap", "nan", -1)] == [422] * 3
    assert [watch(web, user, 1).status_code for user in (".a", "a<b", "a%0A", "a" * 31)] == [422] * 4
    assert watch(web, "first%2Fother", 1).status_code == 404
    assert web.patch("/api/users/first/alerts", json={"product": "none", "paused": True}).status_code == 404


@pytest.fixture
def url():
    """The example, started with its one command."""
    (port,) = free_ports(1)
    url, opener = f"http://127.0.0.1:{port}", urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def answers():
        assert process.poll() is None
        with suppress(OSError), opener.open(url):
            return True

    with subprocess.Popen([sys.executable, price_alerts.__file__, "--port", str(port)]) as process:
        try:
            wait_for(answers, PATIENCE)
            yield url
        finally:
            process.terminate()


@needs_browser
@pytest.mark.slow
def test_a_user_watches_a_product_and_gets_an_alert_in_the_browser(url):
    def submit(form, **fields):
        for name, text in fields.items():
            page.fill(f"{form} [name={name}]", text)
        with page.expect_response(lambda response: response.request.method != "GET", timeout=PATIENCE * 1000):
            page.click(f"{form} button")

    expect.set_options(timeout=PATIENCE * 1000)
    with chromium() as browser, closing(browser.new_page(viewport={"width": 375, "height": 700})) as page:
        page.goto(url)
        alerts = page.locator("#alerts li")
        page.fill("#user", "second")
        submit("#watch", product=" ", limit="1")
        expect(page.locator("#error")).to_contain_text("product: ")
        page.context.set_offline(True)
        expect(page.locator("#outage")).to_contain_text("does not respond")
        page.context.set_offline(False)
        expect(page.locator("#outage")).to_be_empty()
        for limit, price in (("25", "23"), ("10", "9")):
            submit("#watch", product=HOSTILE, limit=limit)
            submit("#report", product=HOSTILE, price=price)
        news = ("9.00, within your limit of 10.00", "23.00, within your limit of 25.00")
        expect(page.locator("#inbox li")).to_contain_text([f": {HOSTILE} at north costs {text}" for text in news])
        expect(page.locator("#inbox li").first).to_contain_text(re.compile(r"\d:\d\d:\d\d"))
        owned = [len(page.request.get(f"{url}/api/users/{user}/alerts").json()) for user in ("guest", "second")]
        assert owned == [0, 1]
        expect(alerts).to_contain_text(f"{HOSTILE} for at most 10.00, now at north")
        assert (page.locator("b").count(), page.evaluate("document.documentElement.scrollWidth")) == (0, 375)
        page.get_by_role("button", name="Pause").press("Enter")
        expect(alerts).to_contain_text("paused")
        expect(page.get_by_role("button", name="Resume")).to_be_focused()
        page.get_by_role("button", name="Remove").click()
        expect(alerts).to_have_count(0)
        expect(page.locator("#error")).to_be_empty()

        for name in (
            "Mary-Ann O'Brien",
            "山田\u3000太郎",
            "ジョン\u30fbスミス",
            "अनिल",
            "Jose\N{COMBINING ACUTE ACCENT} ",
        ):
            page.fill("#user", name)
            submit("#watch", product="mug1", limit="1")
            expect(alerts).to_have_count(1)
        page.fill("#user", "José")
        submit("#watch", product="mug2", limit="1")
        expect(alerts).to_have_count(2)

        changes = []
        page.on("request", lambda request: request.method == "GET" or changes.append(request.method))
        page.get_by_role("button", name="Remove").first.click()
        expect(alerts).to_have_count(1)
        page.mouse.down(click_count=2)  # on the button that has moved up
        page.mouse.up(click_count=2)
        with page.expect_response("**/prices"):
            page.dblclick("#report button")
        assert changes == ["DELETE", "POST"]
        expect(alerts).to_contain_text("mug2")
