"""A server that is given no token makes one, and its link signs one browser in."""

import re

from playwright.sync_api import expect

from tests.support.browser import chromium, needs_browser
from tests.support.stream.own_topics import settings_of_its_own
from tests.support.stream.served import PATIENCE, Api
from tocsin.stream.apps.server.access import Access
from tocsin.stream.apps.server.server import Server


@needs_browser
def test_the_link_signs_in_once_and_no_address_holds_the_token(broker):
    with Server(settings_of_its_own(broker), Access(port=0)) as server, chromium() as browser:
        link, token = (line.split()[-1] for line in server.describe_access())
        api, addresses = Api(server.url), [link]
        assert api("GET", "/api/notifications/recent", Authorization="").error == (401, "request.token")
        assert api("POST", "/api/preview", {"filter": "a >"}, Authorization=f"Bearer {token}").status == 422
        first, second = browser.new_page(), browser.new_page()
        first.on("request", lambda request: addresses.append(request.url))
        first.goto(server.url)
        expect(first.locator("#sign-in")).to_be_visible(timeout=PATIENCE * 1000)
        first.goto(link)
        expect(first.locator("#job")).to_have_text(re.compile(r"\w"), timeout=PATIENCE * 1000)
        assert first.url == f"{server.url}/"
        assert not any(token in address for address in addresses)
        second.goto(link)
        expect(second.locator("#sign-in")).to_be_visible(timeout=PATIENCE * 1000)
