"""The alerting rules use the job's metrics, and Prometheus fires each one in its case and no other."""

import json
import re
import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

import pytest
import yaml
from prometheus_client import generate_latest

from tests.support.schemas.reason_codes import PAGE, documented_codes
from tocsin.stream.monitoring.instruments import Instruments

FILE = Path(__file__).parents[1] / "deploy" / "prometheus-rules.yml"
(GROUP,) = yaml.safe_load(FILE.read_text())["groups"]
INFO = "tocsin_build_info"
LETTERS = 'tocsin_dead_letters_total{topic="events",reason="event.json"}'
LAG = 'tocsin_lag_records{topic="events",partition="0"}'
ROLE = 'tocsin_role{{job_name="shop",instance="{}",role="{}"}}'.format
ACTIVE = {ROLE("a", "active"): "1x30", ROLE("a", "standby"): "0x30", 'tocsin_ready{instance="a"}': "1x30"}
UP = 'up{{job="pods",instance="{}"}}'.format
START = 'process_start_time_seconds{{job="pods",instance="{}"}}'.format

needs_promtool = pytest.mark.skipif(not shutil.which("promtool"), reason="needs promtool (Debian's package prometheus)")


def pod(instance, begin, end, name="shop"):
    """The series of a ready pod that Prometheus discovers at one sample and drops at another."""
    labels = f'job="pods",instance="{instance}"'
    values = {UP(instance): 1, START(instance): begin, f"tocsin_ready{{{labels}}}": 1}
    values[f'{INFO}{{{labels},job_name="{name}"}}'] = 1
    return {series: "_ " * begin + f"{value} " * (end - begin) + "stale" for series, value in values.items()}


# The series, with one sample a minute; and the minutes at which the alert does and does not fire.
CASES = [
    ("Down", {"up": "1 1 0x9", "tocsin_ready": "1 1 stale"}, [4, 9], [1, 3]),
    ("Down", {"up": "0x9"}, [], [9]),
    ("NeverAnswered", {'up{job="tocsin"}': "0x20"}, [10, 20], [9]),
    ("NeverAnswered", {'up{job="shop/tocsin"}': "0x11 1x9"}, [10], [12]),
    ("NeverAnswered", pod("a", 0, 5) | {UP("b"): "_x6 0x20"}, [16], [15]),
    ("NeverAnswered", pod("a", 0, 30) | {UP("b"): "0x30", UP("another program"): "1x30"}, [], [20]),
    ("NeverAnswered", {'up{job="node"}': "0x20"} | pod("a", 0, 30), [], [20]),
    ("Gone", pod("a", 0, 5), [10, 60, 1400], [4, 9, 1500]),
    ("Gone", pod("a", 0, 5) | {UP("b"): "_x6 0x20", UP("another program"): "1x30"}, [10], [9]),
    ("Gone", pod("a", 0, 5) | pod("b", 0, 30, name="another job"), [10], [9]),
    ("Restarting", {START("a"): "1 2 3 4x40", 'tocsin_ready{job="pods",instance="a"}': "1x43"}, [3, 29], [2, 32]),
    ("Restarting", {START("another program"): "1+1x30"} | pod("a", 0, 30), [], [20]),
    ("NotReady", {"tocsin_ready": "0x11 1x5"}, [10, 11], [9, 12]),
    ("NoReadyStandby", ACTIVE, [10], [9]),
    ("NoReadyStandby", ACTIVE | {ROLE("b", "standby"): "1x30", 'tocsin_ready{instance="b"}': "0x14 1x9"}, [14], [15]),
    ("NoReadyStandby", {"tocsin_ready": "1x30"}, [], [20]),
    ("NoActiveInstance", {ROLE("a", "active"): "1 0x9", ROLE("b", "active"): "0x4 1x5"}, [3, 4], [2, 5]),
    ("BatchStalled", {'tocsin_batch_stalled_seconds{query="events"}': "0 59 119 0"}, [2], [1, 3]),
    ("LagGrowing", {LAG: "0+20000x20 400000-40000x10"}, [17, 20], [14, 29]),
    ("LagGrowing", {LAG: "0+10x30"}, [], [30]),
    ("DeadLetters", {LETTERS: "0x9 7x9"}, [10, 13], [9, 16]),
    ("DeadLetters", {LETTERS: "_x10 7x9"}, [10, 14], [9, 16]),
    ("DeadLetters", {LETTERS: "0 7x9 0x9"}, [1], [12]),
    ("DeadLetters", {LETTERS: "0 7x9 stale _x9 7x9"}, [1], [21, 24]),
    ("DeadLetters", {LETTERS: "0 7x9 stale _x9 9x9"}, [21, 24], [20, 27]),
    ("DeadLetters", {LETTERS: "0x9 stale _x2 9x9"}, [13], [9, 19]),
    ("DeadLetters", {LETTERS: "0 7x9 stale _x9 2x9"}, [21], [27]),
    ("IndexRepaired", {"tocsin_state_differences_total": "3x70"}, [1, 50], [65]),
    ("SubscriptionOrderUnknown", {"tocsin_subscription_ties_total": "0 0 1x70"}, [2, 50], [1, 65]),
    ("SubscriptionOrderUnknown", {"tocsin_subscription_ties_total": "3x70"}, [1, 50], [65]),
    ("WrongResults", {"tocsin_ratification_differences_total": "0 0 1x70"}, [2, 50], [1, 65]),
    ("MergeRestarted", {"tocsin_compaction_restarts_total": "0 0 1x20"}, [2], [1, 20]),
    ("AlertKeysEvicted", {"tocsin_alert_evictions_total": "0 0 9x20"}, [2], [1, 20]),
]


def fresh_series():
    instruments = Instruments("tests")
    instruments.expect_dead_letters(["events"], "subscriptions")
    instruments.take_role("standby")
    instruments.lag("events", {0: 0}, {})
    lines = generate_latest(instruments.registry).decode().splitlines()
    return dict(line.rsplit(" ", 1) for line in lines if line.startswith("tocsin_"))


def test_every_rule_has_a_case_and_reads_series_that_start_at_zero():
    assert {rule["alert"] for rule in GROUP["rules"]} == {f"Tocsin{case[0]}" for case in CASES}
    at_zero = {series.partition("{")[0] for series, value in fresh_series().items() if float(value) == 0}
    assert {name for rule in GROUP["rules"] for name in re.findall(r"tocsin_\w+", rule["expr"])} <= at_zero | {INFO}


def test_every_reason_has_a_counter_before_its_first_dead_letter():
    tables = PAGE.read_text().split("\n## Invalid records\n")[1].split("\n## Retired codes\n")[0]
    documented = set(re.findall(r"^\| `([a-z]+\.\w+)` \|", tables, re.MULTILINE)) - set(documented_codes("Warnings"))
    started = set(re.findall(r'reason="(.*?)",topic="(.*?)"', "\n".join(fresh_series())))
    assert {reason for reason, _ in started} == documented, "update stream/monitoring/reasons.py"
    assert {("event.json", "events"), ("filter.syntax", "subscriptions")} <= started
    assert {topic for reason, topic in started if reason == "registry.unavailable"} == {"events", "subscriptions"}


def checks(name, firing, quiet):
    query = f'count(ALERTS{{alertname="Tocsin{name}",alertstate="firing"}})'
    for minute in (*firing, *quiet):
        expected = [{"labels": "{}", "value": 1}] if minute in firing else []
        yield {"expr": query, "eval_time": f"{minute}m", "exp_samples": expected}


def run_promtool(folder, tests):
    (folder / "tests.yml").write_text(json.dumps({"rule_files": [str(FILE)], "tests": tests}))
    for arguments in (["check", "rules", FILE], ["test", "rules", folder / "tests.yml"]):
        done = subprocess.run(["promtool", *arguments], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr


def rule_test(interval, inputs, expressions):
    series = [{"series": name, "values": values} for name, values in inputs.items()]
    return {"interval": interval, "input_series": series, "promql_expr_test": list(expressions)}


@pytest.mark.exhaustive
@needs_promtool
def test_prometheus_fires_each_alert_when_it_should(tmp_path):
    run_promtool(tmp_path, [rule_test("1m", inputs, checks(name, *minutes)) for name, inputs, *minutes in CASES])


HOUR, SCRAPE_SECONDS = 3600, 15


class Life(NamedTuple):
    """A process at an address, in seconds. It answers 30 s after its start, and is ready 30 s later."""

    address: str
    start: int
    end: int = 2 * HOUR
    active_from: int | None = None  # None without job.standby
    answers: bool = True


def scrape(life, now):
    labels = f'job="tocsin",instance="{life.address}"'
    if not life.answers or now < life.start + 30:
        return {f"up{{{labels}}}": 0}
    found = {
        f"up{{{labels}}}": 1,
        f"process_start_time_seconds{{{labels}}}": life.start,
        f"tocsin_ready{{{labels}}}": int(now >= life.start + 60),
        f'{INFO}{{{labels},job_name="shop"}}': 1,
    }
    if life.active_from is not None:
        role = f'tocsin_role{{{labels},job_name="shop",role='
        found |= {role + '"active"}': int(now >= life.active_from), role + '"standby"}': int(now < life.active_from)}
    return found


def series_of(lives):
    scrapes = [
        {name: value for life in lives if life.start <= now < life.end for name, value in scrape(life, now).items()}
        for now in range(0, HOUR + 1, SCRAPE_SECONDS)
    ]
    return {name: " ".join(str(one.get(name, "stale")) for one in scrapes) for name in set().union(*scrapes)}


NEVER = 2 * HOUR
LOOP = range(600, HOUR, 105)
STANDBYS = [Life("a", 0, 900, 0), Life("b", 0, 600, NEVER)]

# The processes of an hour, and every alert that fires in it.
HOURS = {
    "restarts at one address": ([Life("a", 0, 600), *(Life("a", t, t + 105) for t in LOOP)], {"Restarting"}),
    "restarts at new addresses": ([Life("a", 0, 600), *(Life(str(t), t, t + 105) for t in LOOP)], {"Restarting"}),
    "the pod is gone": ([Life("a", 0, 600)], {"Gone"}),
    "the standby is gone": ([Life("a", 0, active_from=0), STANDBYS[1]], {"NoReadyStandby"}),
    "the first pod never answers": ([Life("a", 0, answers=False)], {"NeverAnswered"}),
    "a new pod never answers": ([Life("a", 0, 600), Life("b", 630, answers=False)], {"Gone", "NeverAnswered"}),
    "an update": ([Life("a", 0, 600), Life("b", 720)], set()),
    "an update at one address": ([Life("a", 0, 600), Life("a", 630)], set()),
    "an update and its rollback": ([Life("a", 0, 600), Life("b", 630, 900), Life("c", 930)], set()),
    "a rolling update": ([*STANDBYS, Life("c", 630, active_from=930), Life("d", 930, active_from=NEVER)], set()),
    "a handover": ([STANDBYS[0], Life("b", 0, active_from=945), Life("a", 900, active_from=NEVER)], set()),
}


@pytest.mark.exhaustive
@needs_promtool
@pytest.mark.parametrize("case", HOURS)
def test_failures_of_pods_fire_and_planned_changes_do_not(tmp_path, case):
    lives, names = HOURS[case]
    query = 'group by (alertname) (present_over_time(ALERTS{alertstate="firing"}[1h]))'
    expected = [{"labels": f'{{alertname="Tocsin{name}"}}', "value": 1} for name in names]
    check = {"expr": query, "eval_time": "1h", "exp_samples": expected}
    run_promtool(tmp_path, [rule_test(f"{SCRAPE_SECONDS}s", series_of(lives), [check])])
