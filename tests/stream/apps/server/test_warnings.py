"""The warnings of a subscription reach the client, the HTTP API and the console."""

import pytest
from playwright.sync_api import expect

from tests.support.browser import chromium, needs_browser, signed_in_page
from tests.support.stream.indexing import Indexing
from tests.support.stream.own_topics import settings_of_its_own
from tests.support.stream.served import PATIENCE, served
from tests.support.waiting import wait_for
from tocsin import AmbiguousQueryWarning, Client, Matcher

NIGHT = "hour(at) >= 22 and hour(at) < 6"


@pytest.mark.filterwarnings("ignore::tocsin.AmbiguousQueryWarning")
def test_every_interface_gives_the_same_warning(broker, tmp_path):
    settings, matcher = settings_of_its_own(broker, f"job.index_dir={tmp_path}"), Matcher()
    with served(settings) as api, Client(settings=settings) as client:
        (message,) = api("PUT", "/api/subscriptions/s?wait=false", {"filter": NIGHT}).body["warnings"]
        assert "no single time" in message
        assert api("POST", "/api/preview", {"filter": NIGHT}).body["warnings"] == [message]
        checked = api("POST", "/api/check", {"filter": NIGHT}).body
        assert checked["fields"] == ["at"]
        assert checked["warnings"] == [{"code": "filter.constant", "message": message, "path": "$.filter"}]
        assert "warnings" not in api("PUT", "/api/subscriptions/s?wait=false", {"filter": "a = 1"}).body
        for add in (client.subscribe, matcher.add):
            with pytest.warns(AmbiguousQueryWarning) as caught:
                add("s", NIGHT)
            assert [str(one.message) for one in caught] == [f"subscription 's': {message}"]

        matcher.add("s", "a = 1")
        matcher.add("t", "a = 2", labels={"brand": "x"})
        matcher.save(tmp_path)
        assert "group_by is 'brnad'" in api("POST", "/api/match?group_by=brnad", {"a": 1}).body["warnings"][0]
        assert "warnings" not in api("POST", "/api/match?group_by=brand", {"a": 1}).body


@needs_browser
@pytest.mark.exhaustive
@pytest.mark.filterwarnings("ignore::tocsin.AmbiguousQueryWarning")
def test_the_console_shows_a_warning_in_the_preview_and_before_and_after_saving(broker, tmp_path):
    job = Indexing(broker.bootstrap_servers, tmp_path)
    job.start()
    with served(job.settings) as api, chromium() as browser:
        page = signed_in_page(browser)
        page.goto(api.url)
        page.fill("#filter", NIGHT)
        expect(page.locator("#preview .notice")).to_contain_text("no single time", timeout=PATIENCE * 1000)
        page.fill("#id", "night")
        page.get_by_role("button", name="Subscribe", exact=True).click()
        expect(page.locator("#question")).to_contain_text("no single time", timeout=PATIENCE * 1000)
        page.get_by_role("button", name="Subscribe anyway").click()
        wait_for(lambda: job.catch_up() or "accepted" in page.inner_text("#saved"), PATIENCE)
        assert "Warning: no single time" in page.inner_text("#saved")
    job.stop()
