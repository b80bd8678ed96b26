"""``tocsin preview --time-field`` tries an alert policy on a log."""

import json

import pytest

from tests.support.stream.console import in_process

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


@pytest.mark.parametrize(("unit", "per_second"), [("seconds", 1), ("millis", 1000)])
def test_a_count_since_the_epoch_is_read_with_the_function_that_the_message_names(unit, per_second):
    lines = "\n".join(json.dumps({"ts": ts}) for ts in (1772438400 * per_second, 1772438490 * per_second, "x", 1e30))
    call = f"from_epoch_{unit}(ts)"
    assert call in in_process("preview", "ts > 0", "-", "--time-field=ts", stdin=lines).stderr
    result = in_process("preview", "ts > 0", "-", "--json", "--cooldown=1m", f"--time-field={call}", stdin=lines)
    report = json.loads(result.stdout)
    assert (report["alerts"]["seconds"], report["alerts"]["firing"], report["invalid"]) == (90, 2, 2)
