"""The recipes in ``docs/routing.md`` route their examples as the page says."""

import json
import re
from pathlib import Path

import pytest

from tocsin.stream.apps.client.writing.events import parse_headers
from tocsin.testing import MemoryClient

PAGE = (Path(__file__).parents[2] / "docs" / "routing.md").read_text(encoding="utf-8")


def section(title):
    return PAGE.split(f"\n## {title}\n")[1].split("\n## ")[0]


def block(text, language):
    return re.search(rf"^```{language}\n(.*?)^```", text, re.MULTILINE | re.DOTALL)[1]


def table(text):
    """Return the code spans in each cell of each row."""
    lines = [line for line in text.splitlines() if line.startswith("|")][2:]
    assert lines
    return [[re.findall("`([^`]*)`", cell) for cell in line.split("|")[1:-1]] for line in lines]


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("recipe", section("Recipes").split("\n### ")[1:], ids=lambda text: text.splitlines()[0])
def test_each_record_of_a_recipe_reaches_exactly_its_topics(recipe, tmp_path):
    (tmp_path / "tocsin.toml").write_text(block(recipe, "toml"))
    for keys, headers, values, wanted in table(recipe):
        client = MemoryClient(config=tmp_path / "tocsin.toml")
        bodies = list(map(json.loads, block(recipe, "json").splitlines()))
        for body in bodies:
            client.subscribe(body.pop("id"), body, wait=True)
        key, value = (texts[0].encode() if texts else None for texts in (keys, values))
        client.publish(value, key=key, headers=parse_headers(headers))
        names = client.settings.topics
        topics = {names.notifications, names.unmatched, *(body["topic"] for body in bodies)} - {None}
        found = [(topic, *record[:3]) for topic in sorted(topics) for record in client.records(topic)]
        assert found == [(topic, key, value, parse_headers(headers)) for topic in wanted]


def is_forwarded(filter_, **record):
    client = MemoryClient(settings={"job.emit": "forward", "events.format": "bytes"})
    client.subscribe("s", filter_, wait=True)
    client.publish(b"", **record)
    return bool(client.records("tocsin.notifications"))


@pytest.mark.filterwarnings("error")
def test_the_equivalents_of_selectors_and_wildcards_match_their_examples():
    for title, to_record in (
        ("JMS selectors", lambda text: {"headers": parse_headers([text])}),
        ("MQTT wildcards", lambda text: {"key": text}),
    ):
        for _, (filter_,), matching, others in table(section(title)):
            assert [text for text in matching + others if is_forwarded(filter_, **to_record(text))] == matching, filter_
