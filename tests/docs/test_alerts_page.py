"""The timelines and the code of ``docs/alerts.md`` give the alerts that the page shows."""

import re
from pathlib import Path

import pytest

from tests.support.index.alert_pair import check_timeline, find_timelines

pytestmark = pytest.mark.filterwarnings("ignore:.*(late event|can end a run|ended by an event| ignored |several)")

PAGE = (Path(__file__).parents[2] / "docs" / "alerts.md").read_text()
TIMELINES = find_timelines(PAGE)


@pytest.mark.parametrize(("subscription", "table"), TIMELINES, ids=range(len(TIMELINES)))
def test_a_timeline_of_the_page(subscription, table):
    check_timeline(subscription, table)


def test_the_python_example_of_the_page():
    (code,) = re.findall(r"^```python\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)
    checked, count = re.subn(r"^(.*)\n# (.*)$", r"assert (\1) == \2", code, flags=re.MULTILINE)
    assert count == 2
    exec(checked, {})
