"""A matcher takes the lines of ``tocsin convert`` and ``tocsin index export`` as they are."""

import json

import pytest

from tocsin import Matcher, ValidationError

RECORDS = [{"id": "hot", "filter": "load > 90", "priority": 2}, {"id": "ü", "event_pattern": {"a": [1]}}]
TEXT = "\r\n".join(map(json.dumps, RECORDS)) + "\n\n"


@pytest.mark.parametrize("given", [RECORDS, TEXT.splitlines(), TEXT.encode("utf-8-sig").splitlines(keepends=True)])
def test_records_with_an_id_are_added_as_mappings_or_lines(given):
    matcher = Matcher()
    matcher.add_many(given)
    assert (matcher.get("hot").priority, matcher.get("ü").filter, RECORDS[0]["id"]) == (2, "a = 1", "hot")


@pytest.mark.parametrize(
    ("second", "error", "message"),
    [
        ({"filter": "a = 1"}, TypeError, "position 2 has no field 'id'"),
        ('{"id": "x", ', ValidationError, "line 2"),
        ('{"id": "x", "filter": "a ="}', ValidationError, "subscription 'x'"),
    ],
)
def test_an_invalid_record_is_named_and_nothing_is_added(second, error, message):
    matcher = Matcher()
    with pytest.raises(error, match=message):
        matcher.add_many([RECORDS[0], second])
    assert len(matcher) == 0
