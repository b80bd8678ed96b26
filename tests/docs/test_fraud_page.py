"""The recipes of docs/fraud.md give the results that the page shows."""

import json
import re
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.support.index.alert_pair import check_timeline, find_timelines
from tocsin import Matcher
from tocsin.stream.base.config.settings import load_settings

PAGE = (Path(__file__).parents[2] / "docs" / "fraud.md").read_text()
TIMELINES = find_timelines(PAGE)
FILTERS = re.findall(r"^\| `(.*)` \| `(.*)` \| (yes|no) \|", PAGE, re.MULTILINE)


def test_every_filter_of_the_page_is_tested():
    assert len(FILTERS) == PAGE.count("\n| `") > 0


@pytest.mark.filterwarnings("ignore::tocsin.AmbiguousQueryWarning")  # the page shows the pitfalls too
@pytest.mark.parametrize(("text", "event", "matches"), FILTERS)
def test_a_filter_of_the_page(text, event, matches):
    matcher = Matcher()
    matcher.add("s", text)
    assert bool(matcher.match(json.loads(event), time=datetime(2026, 3, 1, tzinfo=UTC))) == (matches == "yes")


@pytest.mark.filterwarnings("ignore")
def test_the_rule_for_incomplete_payments_reports_each_one_that_a_sum_leaves_out():
    matcher, (text,) = Matcher(), {text for text, _, _ in FILTERS if text.startswith("type = 'payment'")}
    matcher.add("incomplete", text)
    matcher.add("sum", "true", alert={"per": "card", "sum": "amount", "over": 9, "within": "1h"})
    cards = "c1", None, [None], {"number": 1}
    amounts = 10, 10**30, float("inf"), "10", 0, -10, None, float("nan"), [10, 20], [5, 5], [10, "x"], {"value": 10}
    events = [{"type": "payment", "card": card, "amount": amount} for card in cards for amount in amounts]
    results = matcher.notify(events, [datetime(2026, 3, 1, tzinfo=UTC)] * len(events))
    assert [[one.id for one in own] for own in results] == [["sum"]] * 3 + [["incomplete"]] * (len(events) - 3)


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize(("subscription", "table"), TIMELINES, ids=range(len(TIMELINES)))
def test_a_timeline_of_the_page(subscription, table):
    check_timeline(subscription, table)


def test_the_settings_of_the_page_ignore_replay_timestamps(tmp_path):
    (settings,) = re.findall(r"```toml\n(.*?)```", PAGE, re.DOTALL)
    (file := tmp_path / "tocsin.toml").write_text(settings)
    assert load_settings(file, [], {}).job.alert_ignore_replay_timestamp
