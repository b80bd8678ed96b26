"""``match_many`` takes a time for each event."""

from datetime import UTC, datetime, timedelta

import pandas as pd
import polars as pl
import pyarrow as pa
import pytest

from tocsin import Matcher, TocsinError, ValidationError

NOON = datetime(2026, 3, 10, 12, tzinfo=UTC)
TIMES = [NOON + timedelta(microseconds=step) for step in (0, 1, -1, 2)]
COLUMNS = {
    "iterator": iter,
    "arrow": pa.array,
    "chunks": lambda times: pa.table({"at": times})["at"],
    "polars": pl.Series,
    "pandas": pd.Series,
    "objects": lambda times: pd.Series(times, dtype=object),
}


@pytest.fixture(scope="module")
def matcher():
    matcher = Matcher()
    matcher.add("morning", "a = 1", not_after=NOON)
    matcher.add("evening", "a = 1", not_before=TIMES[3])
    return matcher


@pytest.mark.parametrize("kind", COLUMNS)
@pytest.mark.parametrize("copies", [1, 600])
def test_each_event_is_matched_at_its_own_time(matcher, kind, copies):
    found = matcher.match_many([{"a": 1}] * 4 * copies, time=COLUMNS[kind](TIMES * copies))
    assert [[one.id for one in own] for own in found] == [["morning"], [], ["morning"], ["evening"]] * copies


def test_a_columns_zone_does_not_change_its_instants(matcher):
    local = pd.Series(TIMES).dt.tz_convert("Asia/Tokyo")
    assert matcher.match_many([{"a": 1}] * 4, time=local) == matcher.match_many([{"a": 1}] * 4, time=TIMES)


@pytest.mark.parametrize("kind", COLUMNS)
@pytest.mark.parametrize(
    ("times", "error", "message"),
    [
        ([NOON], TocsinError, "2 events and 1 times"),
        ([NOON, None], ValidationError, "event 1 has no time"),
        ([NOON.replace(tzinfo=None)] * 2, ValidationError, "no time zone"),
        (["2026-03-10"] * 2, TypeError, "must be a datetime"),
    ],
)
def test_unusable_times_are_errors(matcher, kind, times, error, message):
    with pytest.raises(error, match=message):
        matcher.match_many([{"a": 1}] * 2, time=COLUMNS[kind](times))
