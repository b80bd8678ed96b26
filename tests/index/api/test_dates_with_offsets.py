"""A date with an offset is midnight at that offset, and a validity bound says when it is probably a misread epoch."""

import warnings
from datetime import UTC, datetime

import pytest

from tocsin import Matcher, ValidationError
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.functions.instants import parse_instant

NOW = datetime(2027, 3, 16, tzinfo=UTC)
FILTERS = [
    "d >= time '2027-03-15'",
    "d = time '2027-03-15+01:00'",
    "day(d) = 14",
    "hour(d, 'Europe/Berlin') = 0",
    "to_time(d, 'Asia/Tokyo') < time '2027-03-15Z'",
    "period_start(d) > time '2027-03-15'",
    "age(d, 'hours') = 25",
]
IN_ELEMENT = "any x where (d > time '2027-03-15')"


@pytest.mark.parametrize(
    "text", ["2027-03-15-05", "2027-03-15-0042", "2027-03-15 Z", "2027-03-15+24:00", "2027-02-30Z"]
)
def test_a_code_or_an_invalid_date_is_no_time(text):
    assert parse_instant(text) is None


@pytest.mark.parametrize("engine", ["block", "scan", "interval"])
def test_every_way_to_read_a_time_takes_it_for_midnight(engine):
    def events(separator):
        texts = [f"2027-03-15{separator}{offset}" for offset in ("Z", "+01:00", "-09:30", "+01:00[Asia/Tokyo]")]
        return [{"d": text, "x": [{"d": text}]} for text in texts]

    matcher, filters = Matcher(engine=engine), [*FILTERS, IN_ELEMENT] if engine == "block" else FILTERS
    matcher.add_many({text: text for text in filters})
    expected = matcher.match_many(events("T00:00"), time=NOW)
    assert {match.id for matches in expected for match in matches} == set(filters)
    assert matcher.match_many(events(""), time=NOW) == expected
    assert [matcher.match(event, time=NOW) for event in events("")] == expected
    for event, matches in zip(events(""), expected, strict=True):
        assert {text for text in filters if matcher.explain(text, event, time=NOW).matches} == {
            one.id for one in matches
        }


def test_a_literal_date_gets_no_offset_which_earlier_releases_would_reject():
    assert parse_filter("d > time '2027-03-15'").gt == "2027-03-15"


@pytest.mark.parametrize("others", [0, 300])
@pytest.mark.parametrize(
    ("name", "bound", "words"),
    [
        ("not_after", "1970-01-21T17:13:20Z", "if 2026-09-21T14:13:20.000000Z is meant"),
        ("not_before", "1970-01-01T00:29:50Z", "multiply it by 1,000,000"),
    ],
)
def test_a_doubtful_bound_gets_a_warning_even_in_bulk(name, bound, words, others):
    bodies = {f"s{at}": {"filter": f"a = {at}", name: f"2027-03-15T10:00:{at % 60:02}Z"} for at in range(others)}
    with pytest.warns(UserWarning, match=words):
        Matcher().add_many(bodies | {"odd": {"filter": "a = 7", name: bound}})


def test_the_start_of_1970_is_a_sound_lower_bound():
    with warnings.catch_warnings(action="error"):
        Matcher().add_many({"s": {"filter": "a = 1", "not_before": "1970-01-01T00:00:00Z"}})


@pytest.mark.parametrize(
    ("bound", "words"), [(1_790_000_000, "convert an epoch"), ("+58692-11-03T14:13:20Z", "wrong unit")]
)
def test_a_rejected_epoch_is_called_one(bound, words):
    with pytest.raises(ValidationError, match=words):
        Matcher().add_many({"s": {"filter": "a = 1", "not_after": bound}})
