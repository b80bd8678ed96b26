"""The console loses no edit, and says what it leaves out. The job indexes only when a test lets it."""

import json
import re
from contextlib import closing
from datetime import UTC, datetime

from playwright.sync_api import expect

from tests.support.browser import needs_browser, signed_in_page
from tests.support.stream.command_line import CommandLine
from tests.support.stream.own_topics import settings_of_its_own
from tests.support.stream.served import PATIENCE, served
from tests.support.waiting import wait_for
from tocsin.stream.apps.server import notification_routes
from tocsin.stream.apps.server.wire import Error

pytestmark = needs_browser
expect.set_options(timeout=PATIENCE * 1000)

LOWEST_CONTRAST = """() => {
  const canvas = new OffscreenCanvas(1, 1).getContext("2d", { willReadFrequently: true });
  function luminance(colours) {
    for (canvas.fillStyle of colours) canvas.fillRect(0, 0, 1, 1);
    const [r, g, b] = [...canvas.getImageData(0, 0, 1, 1).data].map((value) => ((value / 255 + 0.055) / 1.055) ** 2.4);
    return 0.2126 * r + 0.7152 * g + 0.0722 * b + 0.05;
  }
  const behind = (node) => (node ? [...behind(node.parentElement), getComputedStyle(node).backgroundColor] : []);
  const places = document.querySelectorAll("main, .card, .explanation, tr[aria-current] td");
  return Math.min(...[...places].flatMap((place) => ["", "good", "warn", "bad"].map((tone) => {
    const pill = place.appendChild(Object.assign(document.createElement("span"), { className: `pill ${tone}` }));
    const ratio = luminance(behind(pill)) / luminance([getComputedStyle(pill).color]);
    pill.remove();
    return Math.max(ratio, 1 / ratio);
  })));
}"""


def test_an_update_asks_before_it_undoes_a_change_or_a_removal(console):
    console.put("shared", "a = 1")
    console.press("Edit", "shared")
    console.put("shared", "a = 2", labels={"desk": "ops"}, paused=True)
    theirs = console.client.get("shared")
    assert "Nothing was saved" in console.save(False, priority="3")
    assert "paused: yes (yours: no)" in console.questions.pop()
    assert console.client.get("shared") == theirs
    assert "accepted" in console.save(True, priority="4")
    assert (console.client.get("shared").filter, len(console.questions)) == ("a = 1", 1)

    console.press("Pause", "shared")
    console.settle("#changed")
    assert "accepted" in console.save(priority="5"), "the page's own changes are no conflict"
    assert console.client.get("shared").paused
    console.client.unsubscribe("shared")
    assert "Nothing was saved" in console.save(False, priority="6")
    assert "has been deleted" in console.questions.pop()
    console.put("shared", "a = 3", scope="t = 1")
    assert "Nothing was saved" in console.save(True, False, priority="7")
    assert "Remove the scope" in console.questions.pop()
    assert "accepted" in console.save(True, True, priority="8")
    assert console.client.get("shared").scope is None


def test_a_slow_save_leaves_the_next_subscription_its_own_fields_and_a_draft_is_not_lost(console):
    console.put("slow", {"filter": "a = 1", "not_after": "2099-01-01T00:00:00Z"})
    console.put("next", "b = 1")
    console.press("Edit", "slow")
    console.fill(filter="a = 2")
    console.press("Edit", "next")
    assert "Discard the unsaved changes" in console.questions.pop()
    expect(console.page.locator("#filter")).to_have_value("a = 2")
    console.page.click("#save")
    console.answers.append(True)
    console.press("Edit", "next")
    assert console.settle() == "The job has accepted slow."
    assert console.save(filter="b = 2") == "The job has accepted next."
    assert (console.client.get("next").not_after, console.client.get("slow").filter) == (None, "a = 2")
    console.fill(priority="1")
    expect(console.page.locator("#saved")).to_be_hidden()


def test_labels_are_read_as_meant_or_rejected_and_only_a_typed_id_is_trimmed(console):
    console.fill(filter="a = 1", id="dbl ")
    for text, error in (
        ("desk=ops tier=gold", "not a label"),
        ("desk=ops, desk=eu", "twice"),
        ("a=b, c", "not a label"),
    ):
        assert error in console.save(labels=text)
    assert console.save(labels='desk = ops, note="a, b=c",') == "The job has accepted dbl."
    assert console.client.get("dbl").labels == {"desk": "ops", "note": "a, b=c"}
    console.search("#query", ' note="a, b=c", desk=ops ')
    expect(console.page.locator("#subscriptions strong")).to_have_text(["dbl"])
    console.search("#query", "desk=ops tier=gold")
    expect(console.page.locator("#subscriptions-error")).to_contain_text("not a label")
    expect(console.page.locator("#subscriptions li")).to_have_count(0)

    labels = {"a=b": ' "x"\n', "empty": ""}
    console.put(" spaced", "a = 1", labels=labels)
    console.press("Edit", " spaced")
    console.save(priority="1")
    assert (console.client.get(" spaced").labels, console.client.get("spaced")) == (labels, None)


def test_a_double_click_publishes_once(console):
    page, sent = console.page, []
    page.on("request", lambda request: "api/events" in request.url and sent.append(request))
    console.fill(event="{}")
    page.click("#publish")
    expect(page.locator("#event-outcome")).to_contain_text("Published")
    page.mouse.down(click_count=2)
    page.mouse.up(click_count=2)
    expect(page.locator("#event-outcome")).to_contain_text("Published")
    assert len(sent) == 1


def test_skipped_notifications_and_a_lost_connection_are_marked(console, monkeypatch):
    def counted():
        texts = page.locator("#notifications tr:not(.earlier)").all_inner_texts()
        return sum(
            int(found[1]) if (found := re.search(r"(\d+) notifications? skipped", text)) else 1 for text in texts
        )

    page, listeners, listen = console.page, [], notification_routes.Listener
    expect(page.locator("#live-state")).to_contain_text("live")
    console.notify("many", 40)
    wait_for(lambda: counted() == 40, PATIENCE)
    expect(page.locator(".gap").first).to_be_visible()

    monkeypatch.setattr(
        notification_routes, "Listener", lambda *given: listeners.append(listen(*given)) or listeners[-1]
    )
    console.watch("burst")
    console.notify("burst", 8)
    expect(page.locator("#notifications tr")).to_have_text([re.compile("burst")] * 8)
    listeners[-1].end(Error("unavailable", "the brokers are away"))
    expect(page.locator("#notifications tr").first).to_contain_text("The connection was lost")


def test_an_empty_watch_tells_an_unknown_id_from_older_notifications(console, monkeypatch):
    monkeypatch.setattr(notification_routes, "FILTERED_OFFSETS", 1)
    console.put("old", "a = 1")
    for id_ in ("old", "other"):
        console.notify(id_, 1)
    for id_, text in (("nosuch", "There is no subscription nosuch"), (" old ", "for old; older ones are not searched")):
        console.watch(id_)
        expect(console.page.locator("#live-empty")).to_contain_text(text)


def test_saving_offline_asks_nothing_and_the_notices_follow_the_connection(console):
    page = console.page
    page.context.set_offline(True)
    assert ("does not respond" in console.save(filter="a = 1", id="offline"), console.questions) == (True, [])
    page.context.set_offline(False)
    expect(page.locator("#saved")).to_contain_text("The server is back")
    expect(page.locator(".notice:visible", has_text="does not respond")).to_have_count(0)


def test_results_appear_on_the_screen_and_with_enough_contrast(console):
    page = console.page
    page.set_viewport_size({"width": 1280, "height": 800})
    page.click("#policy summary")
    console.save(filter="a =", id="layout")
    expect(page.locator("#saved")).to_be_in_viewport(ratio=0.99)
    tops = "nodes => nodes.map((node) => node.getBoundingClientRect().top)"  # at once, because the page can still move
    button, result, preview = page.locator("#save, #saved, #preview").evaluate_all(tops)
    assert (result - button < 60, preview - button < 400) == (True, True)

    page.set_viewport_size({"width": 375, "height": 600})
    console.notify("phone", 1)
    event = page.locator("#notifications tr", has_text="phone").get_by_text("the-key")
    event.evaluate("node => node.scrollIntoView({block: 'end'})")
    event.click()
    expect(page.locator("#explanation")).to_be_in_viewport(ratio=0.99)
    for scheme in ("light", "dark"):
        page.emulate_media(color_scheme=scheme)
        assert page.evaluate(LOWEST_CONTRAST) >= 4.5


def test_the_console_offers_no_write_in_a_format_that_the_job_cannot_read(browser, broker):
    formats = "topics.events=rows", "events.by_topic.rows.format=avro", "subscriptions.format=avro"
    settings = settings_of_its_own(broker, *formats)
    with served(settings) as api, closing(signed_in_page(browser)) as page:
        page.goto(api.url)
        expect(page.locator("#event-format")).to_contain_text("has the format avro")
        for button in ("#publish", "#save"):
            expect(page.locator(button)).to_be_disabled()
            expect(page.locator(button)).not_to_have_css("opacity", "1")


def test_an_explanation_says_that_the_subscription_was_changed_after_the_event(console):
    sent = console.client.publish({"a": 1}, timestamp=datetime(2026, 1, 1, tzinfo=UTC))
    console.put("newer", "a = 1")
    console.watch("newer")
    event = {"topic": sent.topic, "partition": sent.partition, "offset": sent.offset, "key": "old-key", "time": None}
    value = json.dumps({"subscription": "newer", "score": 1.0, "rank": 1, "event": event, "labels": {}})
    CommandLine(console.job.bootstrap).produce(console.job.topics.notifications, [{"value": value}])
    console.page.get_by_role("row").filter(has_text="old-key").click()
    expect(console.page.get_by_text("The subscription was changed after the event, at 20")).to_be_visible()
