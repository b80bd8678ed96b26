"""The timelines and the code of ``docs/alerts.md`` and ``docs/end-users.md`` give the alerts that they show."""

import re
from pathlib import Path

import pytest

from tests.support.index.alert_pair import check_timeline, find_timelines

pytestmark = pytest.mark.filterwarnings("ignore:.*(late event|can end a run| ignored |several)")

DOCS = Path(__file__).parents[2] / "docs"
PAGE = (DOCS / "alerts.md").read_text()
TIMELINES = find_timelines(PAGE) + find_timelines((DOCS / "end-users.md").read_text())


@pytest.mark.parametrize(("subscription", "table"), TIMELINES, ids=range(len(TIMELINES)))
def test_a_timeline_of_the_page(subscription, table):
    check_timeline(subscription, table)


def test_the_python_example_of_the_page():
    (code,) = re.findall(r"^```python\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)
    checked, count = re.subn(r"^(.*)\n# (.*)$", r"assert (\1) == \2", code, flags=re.MULTILINE)
    assert count == 2
    exec(checked, {})
