"""The console asks before a mistake or a loss, follows a deletion, and keeps the keyboard's focus."""

from datetime import UTC, datetime, timedelta

import pytest
from playwright.sync_api import expect

from tests.support.browser import needs_browser
from tests.support.stream.served import PATIENCE
from tocsin import Client, Matcher

pytestmark = needs_browser
expect.set_options(timeout=PATIENCE * 1000)


def button(console, name):
    return console.page.get_by_role("button", name=name, exact=True)


def test_a_field_that_no_recent_event_has_gets_a_question_beside_the_button(console):
    page = console.page
    question = page.locator("#question")
    page.set_viewport_size({"width": 1280, "height": 600})
    console.put("typo", "dep_delay > 45")
    console.press("Edit", "typo")
    console.fill(filter="dep_dealy > 45")
    page.dblclick("#save")
    expect(question).to_contain_text("no event has dep_dealy; did you mean dep_delay?")
    expect(question).to_be_in_viewport(ratio=0.99)
    expect(button(console, "Update")).to_be_in_viewport()
    expect(button(console, "Keep editing")).to_be_focused()
    page.keyboard.press("Escape")
    expect(page.locator("#filter")).to_be_focused()

    page.focus("#id")
    page.keyboard.down("Enter")
    expect(button(console, "Keep editing")).to_be_focused()
    page.keyboard.down("Enter")  # the key repeats
    page.keyboard.up("Enter")
    expect(question).to_be_visible()
    console.fill(filter="dep_dealy > 46")
    expect(question).to_be_hidden()
    console.job.catch_up()
    assert console.client.get("typo").filter == "dep_delay > 45"

    page.click("#save")
    button(console, "Keep editing").press("Tab")
    expect(button(console, "Update anyway")).to_be_focused()
    page.keyboard.press("Enter")
    assert console.settle() == "The job has accepted typo."
    expect(page.locator("#save")).to_be_focused()
    assert console.save(priority="2") == "The job has accepted typo.", "an unchanged filter is not questioned again"
    assert console.client.get("typo").filter == "dep_dealy > 46"

    page.click("#policy summary")
    page.fill("#policy [name=cooldown]", "1m")
    for text, scope, per, warning in (
        ("dep_delay = 'late'", "", "", "dep_delay has another type"),
        ("a = 1", "tenant = 1", "", "in the scope, no event has tenant"),
        ("a = 1", "", "host", "no event has host"),
    ):
        console.fill(filter=text, scope=scope)
        page.fill("#policy [name=per]", per)
        page.click("#save")
        expect(question).to_contain_text(warning)
        button(console, "Keep editing").click()


def test_the_console_says_when_no_event_was_compared_and_asks_only_about_the_present_form(console):
    page = console.page
    outcome = console.save(id="quiet", filter="dep_dealy > 5", scope="t = 2")
    assert outcome.endswith("It was not compared with events, because no recent event is in its scope.")

    console.put("slow", "dep_delay > 45")
    console.press("Edit", "slow")
    console.fill(filter="dep_dealy > 46")
    expect(page.locator("#preview")).to_contain_text("no event has dep_dealy")
    held = []
    page.route("**/api/preview", lambda route: held.append(route), times=1)
    with page.expect_request("**/api/preview"):
        page.click("#save")
    console.fill(filter="dep_dealy > 47")
    held[0].continue_()
    expect(page.locator("#saved")).to_contain_text("was not saved, because the form changed")

    page.click("#save")
    expect(page.locator("#question")).to_be_visible()
    console.press("Pause", "slow")
    console.settle("#changed")
    button(console, "Update anyway").click()
    assert console.settle() == "The job has accepted slow."
    assert console.questions == []
    assert console.client.get("slow").paused


def test_the_question_about_a_conflict_names_each_field_that_would_be_overwritten(console):
    console.put("both", "a = 1", labels={"x": "1", "y": "2"})
    console.press("Edit", "both")
    policy = {"per": "a", "silence": "10m", "expect": [{"a": 7}]}
    theirs = {"filter": "a = 1", "priority": 5, "labels": {"desk": "ops"}, "alert": policy}
    console.put("both", theirs | {"not_after": "2099-01-01T00:00:00Z"})
    assert "Nothing was saved" in console.save(False, filter="a = 2")
    assert console.questions.pop().split("\n\n")[1].splitlines() == [
        "filter: a = 1 (yours: a = 2)",
        "priority: 5 (yours: 0)",
        "not_after: 2099-01-01T00:00:00Z (yours: none)",
        "labels: desk=ops (yours: x=1, y=2)",
        'alert policy: expect {"a":7}, per a, silence 10m (yours: none)',
    ]

    console.put("both", "a = 2", labels={"x": "1", "y": "2"})
    assert "accepted" in console.save(True, labels="y=2, x=1")
    assert "the same fields as yours" in console.questions.pop()


def test_clear_asks_about_a_draft_and_a_comment_gets_a_notice(console):
    page = console.page
    notice = page.get_by_text("Comments in a filter or a scope are not stored")
    console.fill(filter="a = 1")
    page.click("#clear")
    assert "Discard the unsaved changes" in console.questions.pop()
    expect(page.locator("#filter")).to_have_value("a = 1")
    console.answers.append(True)
    page.click("#clear")
    expect(page.locator("#filter")).to_have_value("")

    for text, scope, has_comment in (
        ("a = 1 /* why */", "", True),
        ("""a = '--' or "b--" = 1 or `c/*` = 1""", "", False),
        ("a = 1", "t = 1 -- why", True),
    ):
        console.fill(filter=text, scope=scope)
        expect(notice).to_be_visible(visible=has_comment)
    console.save(filter="a = 1 -- why", scope="", id="noted")
    console.questions.clear()
    page.click("#clear")
    expect(notice).to_be_hidden()
    console.press("Edit", "noted")
    expect(page.locator("#filter")).to_have_value("a = 1")
    expect(notice).to_be_visible()
    assert console.questions == []


def test_a_deletion_turns_back_from_an_empty_page_and_shows_in_the_form(console):
    page = console.page
    ids = page.locator("#subscriptions strong")
    console.client.subscribe_many({f"page{n:02}": "a = 1" for n in range(26)})
    console.job.catch_up()
    console.search("#query", "page")
    expect(ids).to_have_count(25)
    page.click("#next")
    button(console, "Edit page25").click()
    console.save(priority="1")
    expect(page.locator("#subscriptions")).to_contain_text("priority 1")
    console.answers.append(True)
    button(console, "Delete page25").click()
    console.settle("#changed")
    expect(ids).to_have_count(25)
    expect(page.locator("#previous")).to_be_disabled()
    expect(page.locator("#deleted")).to_have_text("page25 has been deleted. Subscribe creates it again.")
    expect(page.locator("#saved")).to_be_hidden()
    expect(page.locator("#save")).to_have_text("Subscribe")

    assert console.save() == "The job has accepted page25."
    expect(page.locator("#deleted")).to_be_hidden()
    assert len(console.questions) == 1
    console.client.unsubscribe("page25")
    console.job.catch_up()
    console.search("#query", "page0")
    expect(page.locator("#deleted")).to_be_visible()


def test_a_row_keeps_the_focus_and_no_button_acts_twice(console):
    page = console.page
    changes = []
    page.on("request", lambda request: request.method == "PATCH" and changes.append(request))
    console.put("keys", "a = 1")
    console.search("#query", "keys")
    button(console, "Pause keys").focus()
    for successor in ("Resume keys", "Pause keys"):
        page.keyboard.press("Enter")
        page.keyboard.press("Enter")
        assert "The job has" in console.settle("#changed")
        expect(button(console, successor)).to_be_focused()
    assert len(changes) == 2

    page.dblclick("#pause")
    expect(page.locator("#pause")).to_have_text("Resume")

    console.fill(filter="a = 1")
    page.locator("#preview summary").first.focus()
    page.evaluate("dispatchEvent(new Event('reconnect'))")  # draws the preview again
    expect(page.locator("#preview")).to_be_focused()


@pytest.mark.filterwarnings("ignore::tocsin.AmbiguousQueryWarning")
def test_a_pending_run_says_what_it_waits_for(console, monkeypatch):
    """The runs are those of a matcher, because this job matches no events."""
    waits = {
        "run-cap": ({"at_most": 1, "within": "1h"}, "Waits for a match that the cap of 1 alert within 1h admits."),
        "run-cooldown": ({"cooldown": "1h"}, "Waits for the end of the key\N{RIGHT SINGLE QUOTATION MARK}s cooldown"),
        "run-done": ({"cooldown": "forever"}, "Will not notify, because the key has done so before"),
        "run-due": ({"for": "1m"}, "Has lasted 1m. Waits for the job to catch up"),
        "run-for": ({"for": "90m"}, "Waits until it has lasted 90m, on "),
    }
    matcher = Matcher()
    for id_, (options, _) in waits.items():
        policy = {"per": "b", "on_change": True} | options
        matcher.add(id_, "a = 1", alert=policy)
        console.put(id_, "a = 1", alert=policy)
    start = datetime.now(UTC) - timedelta(minutes=10)
    matcher.notify([{"a": a, "b": 1} for a in (1, 0, 1)], [start] * 3)
    monkeypatch.setattr(Client, "firing", lambda _: matcher.firing())
    rows = console.page.locator("#firing li")
    expect(rows.locator(".pill")).to_have_text(["pending"] * len(waits))
    expect(rows.locator("p")).to_contain_text([text for _, text in waits.values()])
    due = console.page.evaluate(
        "time => new Date(time).toLocaleString('en-GB')", (start + timedelta(minutes=90)).timestamp() * 1000
    )
    expect(rows.last).to_contain_text(due)
