"""``for``, ``until`` and ``repeat`` agree with Prometheus on hosts that report at every evaluation.

Prometheus has no lower threshold for recovery. Its users get one by keeping an alert that ``ALERTS`` lists. It leaves
reminders to Alertmanager, so a rule that records the time of the last one stands for that.
"""

import json
import random
import shutil
import subprocess
from datetime import UTC, datetime, timedelta

import pytest

from tocsin import Matcher

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.skipif(shutil.which("promtool") is None, reason="needs promtool, from the package prometheus"),
]

HOSTS, MINUTES = "abcd", 120
START = datetime(2026, 3, 1, tzinfo=UTC)


@pytest.mark.parametrize(("wait", "recovery", "repeat"), [(0, 90, 2), (3, 90, 4), (0, 80, 5), (4, 80, 3)])
def test_runs_and_reminders_are_those_of_prometheus(wait, recovery, repeat, tmp_path):
    rng, matcher = random.Random(wait + recovery), Matcher()
    loads = {host: rng.choices([95, 85, 70], [6, 2, 1], k=MINUTES) for host in HOSTS}
    policy = {"per": "host", "on_change": True, "until": f"load <= {recovery}", "repeat": f"{repeat}m"}
    matcher.add("Hot", "load > 90", alert=policy | {"for": f"{wait}m" if wait else None})
    checks, sent = [], 0
    for minute in range(MINUTES):
        events = [event for host in HOSTS for event in ({"host": host, "load": loads[host][minute]}, {"host": host})]
        results = matcher.notify(events, [START + timedelta(minutes=minute)] * len(events))
        notified = [f'{{host="{alert.key["host"][0]}"}}' for alerts in results for alert in alerts]
        # Only a match notifies, so a run between the two thresholds can be pending here and firing there.
        runs = [(one.key["host"][0], one.status) for one in matcher.firing()]
        states = [f'{{alertstate="{status}",host="{host}"}}' for host, status in runs if loads[host][minute] > 90]
        expected = {
            "count by (host) (ALERTS)": [f'{{host="{host}"}}' for host, _ in runs],
            "count by (host, alertstate) (ALERTS and on (host) load > 90)": states,
            "count by (host) (notified == time())": notified,
        }
        for query, found in expected.items():
            samples = [{"labels": labels, "value": 1} for labels in found]
            checks.append({"expr": query, "eval_time": f"{minute}m", "exp_samples": samples})
        sent += len(notified)
    assert sent > 30

    firing = 'max by (host) (ALERTS{alertstate="firing"})'
    due = f"(0 * {firing} + time()) and on (host) load > 90 unless on (host) (notified > time() - {60 * repeat})"
    rules = [
        {"alert": "Hot", "expr": f"load > 90 or (load > {recovery} and on (host) ALERTS)", "for": f"{wait}m"},
        {"record": "notified", "expr": f"({due}) or on (host) (notified and on (host) {firing})"},
    ]
    series = [{"series": f'load{{host="{host}"}}', "values": " ".join(map(str, own))} for host, own in loads.items()]
    test = {"interval": "1m", "input_series": series, "promql_expr_test": checks}
    (tmp_path / "rules.yml").write_text(json.dumps({"groups": [{"name": "load", "rules": rules}]}))
    (tmp_path / "test.yml").write_text(json.dumps({"rule_files": ["rules.yml"], "tests": [test]}))
    done = subprocess.run(
        ["promtool", "test", "rules", "test.yml"], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr[:3000]
