"""``tocsin preview --time-field`` tries an alert policy on a log."""

import json
import random

import pytest

from tests.support.stream.console import in_process
from tocsin.schemas.records import Event
from tocsin.stream.apps.cli.support.inputs.event_times import TimeField
from tocsin.stream.apps.cli.support.inputs.reader import BadRecord

WARM = "--per=Gerät", "--on-change", "--resolved", "--for=20m"


def log(temperatures):
    return [f"2026-03-02 {n // 60:02}:{n % 60:02};top;{degrees}" for n, degrees in enumerate(temperatures)]


def preview(rows, *options, filter_="temp > 8"):
    text = "\n".join(["Zeit;Gerät;temp", *rows])
    result = in_process("preview", filter_, "-", "--json", "--time-field=Zeit", *options, stdin=text)
    return json.loads(result.stdout), result.stderr


@pytest.mark.parametrize("direction", [1, -1], ids=["oldest first", "newest first"])
def test_only_the_long_warm_spell_of_a_log_fires(direction):
    report, told = preview(log([4] * 5 + [9] * 15 + [4] * 1100 + [9] * 21 + [4])[::direction], *WARM)
    expected = {"events": 1142, "matches": 36, "seconds": 1141 * 60, "firing": 1, "resolved": 1, "warnings": []}
    assert expected.items() <= report["alerts"].items()
    assert told == ""


def test_a_smaller_sample_is_the_end_of_the_log():
    report, told = preview(log([4] * 50 + [9] * 30)[::-1], *WARM, "--sample=30")
    assert (report["matches"], report["alerts"]["firing"]) == (30, 1)
    assert "only the latest 30 of 80 events are used; for all, pass --sample 80" in told


def test_zones_are_applied_and_silences_count_up_to_the_last_event():
    rows = ["2026-03-02T10:00+02:00;top;9", "2026-03-02T08:05Z;door;9", "2026-03-02T03:12-05:00;door;9"]
    report, told = preview(rows, "--per=Gerät", "--silence=10m")
    assert (report["alerts"]["seconds"], report["alerts"]["silent"], told) == (720, 1, "")


def test_an_age_counts_from_the_events_own_time():
    assert preview(["2026-03-02T08:00Z;top;9"], filter_="age(Zeit) < 1")[0]["matches"] == 1


@pytest.mark.parametrize("time", [None, "01/02/2026 08:00", "2026-02-30", 1772438400, ["2026-03-02", "2026-03-03"]])
def test_an_event_without_one_readable_time_is_skipped_with_the_expected_form(time):
    lines = "\n".join(json.dumps({"at": at}) for at in (time, "2026-03-02T08:00Z"))
    result = in_process("preview", "at exists", "-", "--json", "--time-field=at", stdin=lines)
    report = json.loads(result.stdout)
    assert (report["events"], report["invalid"]) == (1, 1)
    assert result.stderr.startswith("line 1 skipped: ")
    assert "such as 2026-05-01 08:00:00" in result.stderr


def test_the_option_is_named_where_it_is_missing_and_needs_a_file():
    assert "--time-field" in in_process("preview", "a > 1", "-", "--cooldown=1m", stdin='{"a": 2}').stderr
    assert in_process("preview", "a > 1", "--time-field=at").exit_code == 2


@pytest.mark.parametrize(
    ("call", "per_second"),
    [
        ("from_epoch_seconds(ts)", 1),
        ("from_epoch_millis(ts)", 10**3),
        ("from_epoch_millis(ts / 1000)", 10**6),
        ("from_epoch_millis(ts / 1000000)", 10**9),
    ],
)
def test_a_count_since_the_epoch_is_read_with_the_function_that_the_message_names(call, per_second):
    lines = "\n".join(json.dumps({"ts": ts}) for ts in (1772438400 * per_second, 1772438490 * per_second, "x", 1e30))
    assert call in in_process("preview", "ts > 0", "-", "--time-field=ts", stdin=lines).stderr
    result = in_process("preview", "ts > 0", "-", "--json", "--cooldown=1m", f"--time-field={call}", stdin=lines)
    report = json.loads(result.stdout)
    assert (report["alerts"]["seconds"], report["alerts"]["firing"], report["invalid"]) == (90, 2, 2)


def time_of(text, fields):
    return TimeField(text).apply(Event({name: (value,) for name, value in fields.items()})).time


def test_microseconds_are_exact_and_nanoseconds_give_a_neighbouring_microsecond():
    rng = random.Random(1)
    for micros in (rng.randrange(4_102_444_800 * 10**6) for _ in range(300)):  # up to the year 2100
        assert time_of("from_epoch_millis(ts / 1000)", {"ts": micros}) == micros
        assert time_of("from_epoch_millis(ts / 1000000)", {"ts": 1000 * micros}) == micros
        assert time_of("from_epoch_millis(ts / 1000000)", {"ts": 1000 * micros + rng.randrange(1000)}) - micros in (
            0,
            1,
        )


@pytest.mark.parametrize("name", ["@timestamp", "created-at", "Event Time", "time", "not", "Zeit (UTC)", "a/b", "1"])
def test_a_name_of_the_event_is_read_with_or_without_quotes(name):
    for written in (name, f'"{name}"'):
        assert time_of(written, {name: "1970-01-01T00:00:07Z"}) == 7_000_000
        assert time_of(f"from_epoch_seconds({written})", {name: 7}) == 7_000_000


@pytest.mark.parametrize(
    ("text", "fields"),
    [
        ("from_epoch_millis(to_number(ts) / 1000000)", {"ts": "7000000000"}),
        ("to_time(ts, '+01:00')", {"ts": "1970-01-01 01:00:07"}),
        ("from_epoch_seconds(ts.seconds + ts.nanos / 1000000000)", {"ts.seconds": 6, "ts.nanos": 10**9}),
    ],
)
def test_the_functions_of_filters_are_applied(text, fields):
    assert time_of(text, fields) == 7_000_000


@pytest.mark.parametrize(
    ("text", "value", "words"),
    [
        ("from_epoch_nanos(ts)", 7, r"unknown function.*from_epoch_millis\(name / 1000000\)"),
        ("from_epoch_millis(ts / 0)", 7, "neither a name in the event nor valid"),
        ("from_epoch_millis(tz / 1000)", 7, r"has no 'tz', only \['ts'\]"),
        ("from_epoch_millis(ts)", 1777 * 10**15, r"no result.*from_epoch_millis\(ts / 1000000\)"),
        ("from_epoch_millis(ts)", "7", "needs to_number"),
        ("ts exists or ts", "2026-05-01", "has no 'ts exists or ts'"),
    ],
)
def test_an_option_that_gives_no_time_is_told_the_remedy(text, value, words):
    with pytest.raises(BadRecord, match=words):
        time_of(text, {"ts": value})
