"""The timelines of docs/prices.md give the alerts that the page shows. Other tests run its filters and its code."""

from pathlib import Path

import pytest

from tests.support.index.alert_pair import check_timeline, find_timelines

TIMELINES = find_timelines((Path(__file__).parents[2] / "docs" / "prices.md").read_text())


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize(("subscription", "table"), TIMELINES, ids=range(len(TIMELINES)))
def test_a_timeline_of_the_page(subscription, table):
    check_timeline(subscription, table)
