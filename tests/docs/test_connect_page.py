"""Each filter in ``docs/connect.md`` gives the stated result for the record above it."""

import re
from pathlib import Path

import pytest

import tocsin

PAGE = (Path(__file__).parents[2] / "docs" / "connect.md").read_text(encoding="utf-8")
EXAMPLES = [part.split("```", 1) for part in PAGE.split("```json\n")[1:]]


@pytest.mark.parametrize(("record", "text"), EXAMPLES, ids=range(len(EXAMPLES)))
def test_the_filters_match_as_stated(record, text):
    text = text.partition("\n#")[0]
    stated = dict(re.findall(r"^\| `(.+?)` \| (yes|no) \|", text, re.MULTILINE))
    assert len(stated) == text.count("\n| `") > 0
    matcher = tocsin.Matcher()
    for filter_ in stated:
        matcher.add(filter_, filter_)
    found = matcher.match(record)
    assert {match.id for match in found} == {filter_ for filter_, answer in stated.items() if answer == "yes"}
