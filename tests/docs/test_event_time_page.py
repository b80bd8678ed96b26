"""The recipes of docs/event-time.md give the results that the page shows."""

import re
from datetime import timedelta
from pathlib import Path

import pytest

from tocsin.testing import MemoryClient

PAGE = (Path(__file__).parents[2] / "docs" / "event-time.md").read_text()


@pytest.fixture(scope="module")
def names():
    code = "".join(re.findall(r"^```python\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL))
    checked, count = re.subn(r"^(.+)\n# (\[.*)$", r"assert \1 == \2", code, flags=re.MULTILINE)
    assert count == 3
    exec(checked, names := {})
    return names


def test_each_event_meets_exactly_the_version_of_its_time(names):
    with MemoryClient() as client:
        client.replace(names["versions"], prefix="acme/large@")
        for millis in (0, -1):
            client.publish(
                {"tenant": "acme", "amount": 900}, timestamp=names["change"] + timedelta(milliseconds=millis)
            )
        notified = [one.subscription for one in client.notifications(from_beginning=True, timeout=0)]
    assert notified == ["acme/large@2", "acme/large@1"]


def test_past_events_keep_their_times_and_an_invalid_one_is_skipped(names):
    event, change = b'{"tenant": "acme", "amount": 200}', names["change"]
    events = [(change, b"{"), (change - timedelta(days=1), event), (change, event)]
    assert list(names["find_past_matches"](names["versions"][0], events)) == [event]
