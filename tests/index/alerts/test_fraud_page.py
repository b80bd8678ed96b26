"""The recipes of docs/fraud.md give the results that the page shows."""

import json
import re
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.support.index.alert_pair import check_timeline, find_timelines
from tocsin import Matcher

PAGE = (Path(__file__).parents[3] / "docs" / "fraud.md").read_text()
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


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize(("subscription", "table"), TIMELINES, ids=range(len(TIMELINES)))
def test_a_timeline_of_the_page(subscription, table):
    check_timeline(subscription, table)
