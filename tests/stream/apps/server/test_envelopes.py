"""The routes that take an event, given an envelope of ``connect_json``."""

import json

import pytest
from confluent_kafka import Producer
from playwright.sync_api import expect

from tests.e2e.harness import quiet
from tests.support.browser import chromium, needs_browser, signed_in_page
from tests.support.schemas import connect_rows as rows
from tests.support.stream.indexing import Indexing
from tests.support.stream.own_topics import settings_of_its_own
from tests.support.stream.served import PATIENCE, served
from tocsin import Matcher
from tocsin.index.api.results import Subscription
from tocsin.stream.apps.server import matching_routes

ROW = {"schema": rows.struct_of("Row", total=rows.decimal(2)).connect, "payload": {"total": "AdTy"}}


def test_match_and_explain_take_an_envelope_or_its_fields(broker, tmp_path, monkeypatch):
    stored = Subscription("s", "total > 1000 and \"$key\" = 'k'")
    monkeypatch.setattr(matching_routes, "require_subscription", lambda *_: stored)  # there is no job to accept it
    matcher = Matcher()
    matcher.add_many({"s": stored.filter, "t": "total = 1200.5", "u": "payload.total exists"})
    matcher.save(tmp_path)
    with served(settings_of_its_own(broker, "events.format=connect_json", f"job.index_dir={tmp_path}")) as api:

        def ids(event, query=""):
            return sorted(match["id"] for match in api("POST", f"/api/match{query}", event).body["matches"])

        for event in (ROW, {"total": 1200.5}):
            keyed = event | {"$key": "k"}
            reply = api("POST", "/api/explain", {"subscription": "s", "event": keyed}).body
            assert (reply["explanation"]["matches"], reply["attributes"]["total"]) == (True, 1200.5)
            assert (ids(event), ids(keyed), len(ids(keyed, "?top=1&seed=a"))) == (["t"], ["s", "t"], 1)
            for query in ("top=0", "group_limit=0"):
                assert api("POST", f"/api/match?{query}", event).status == 422
        assert api("POST", "/api/match", ROW | {"schema": {}}).error == (422, "event.envelope")


@needs_browser
@pytest.mark.exhaustive
@pytest.mark.filterwarnings("ignore::tocsin.AmbiguousQueryWarning")
def test_the_console_counts_tombstones_and_shows_hints_as_text(broker, tmp_path):
    job = Indexing(broker.bootstrap_servers, tmp_path)
    job.start(**{"events.format": "connect_json"})
    producer = Producer(quiet(broker.bootstrap_servers))
    batch = {"schema": None, "payload": {"<b>m</b>": [{"a": 1}, {"b": 2}]}}
    for value in (json.dumps(ROW), json.dumps(batch), json.dumps(ROW | {"payload": None}), None):
        producer.produce(job.topics.events, value)
    producer.produce(job.source, json.dumps({"filter": "total > 1000", "not_after": "1970-01-21T17:13:20Z"}), "old")
    assert producer.flush(PATIENCE) == 0
    job.catch_up()
    with served(job.settings) as api, chromium() as browser:
        page = signed_in_page(browser)
        page.goto(api.url)
        page.fill("#filter", 'total > 1000 or "<b>m</b>.a" = 1 and "<b>m</b>.b" = 2')
        preview, timeout = page.locator("#preview"), PATIENCE * 1000
        expect(preview).to_contain_text("2 of the latest 2 events match, not counting 2 tombstones", timeout=timeout)
        expect(preview).to_contain_text('different elements of "<b>m</b>"')
        page.fill("#event", json.dumps(ROW))
        page.fill("#event-subscription", "old")
        page.get_by_role("button", name="Test", exact=True).click()
        expect(page.locator("#event-explanation")).to_contain_text("not_after is in 1970", timeout=timeout)
    job.stop()
