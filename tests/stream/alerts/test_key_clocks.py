"""Keys whose clocks are right, behind, ahead or missing lose no alert, whatever the pauses and micro-batches."""

import random
from collections import defaultdict
from itertools import pairwise

import msgspec
import pytest

from tests.support.alert_workload import MINUTE
from tests.support.seeds import seeds
from tests.support.stream.local_log import TOPIC, LocalLog
from tocsin.schemas.semantics.reference.alert_oracle import DEFAULT_GRACE
from tocsin.stream.records.batch_time import BatchTime

START, MINUTES, SILENCE = 30_000_000 * MINUTE, 240, 10
SHIFTS = {"right": 0, "also right": 0, "behind": -15, "far behind": -600, "ahead": 30, "missing": None}
POLICIES = {
    "changed": {"filter": "n exists", "alert": {"per": "k", "changed": "n"}},
    "quiet": {"filter": "n exists", "alert": {"per": "k", "silence": f"{SILENCE}m", "resolved": True}},
    "run": {"filter": "n >= 0", "alert": {"per": "k", "on_change": True, "resolved": True}},
}


class Fleet:
    """Each key reports a number and another metric once a minute, to one partition, except during its outages."""

    def __init__(self, seed, folder):
        self.rng, self.log = random.Random(seed), LocalLog(folder)
        self.log.subscribe(POLICIES, START)
        self.since, self.clock = START, START - DEFAULT_GRACE
        self.log.batch(clock=self.clock)
        self.reports, self.live_minutes = defaultdict(list), set()
        self._back_at = dict.fromkeys(SHIFTS, 0)

    def play(self):
        resumes_at = 3
        for minute in range(MINUTES):
            self._report(minute)
            if minute < 3 or minute >= resumes_at:
                self._catch_up(START + minute * MINUTE + 2 * DEFAULT_GRACE)
                self.live_minutes.add(minute)
                resumes_at = minute + self.rng.choices([1, 7, 27, 60], [60, 1, 1, 1])[0]
        self._catch_up(START + MINUTES * MINUTE)

    def alerts(self, id_, key, status):
        wanted = {"key": {"k": [key]}, "status": status}.items()
        return [n for n in self.log.alerts if n["subscription"] == id_ and wanted <= n["alert"].items()]

    def _report(self, minute):
        for number, (key, shift) in enumerate(SHIFTS.items()):
            if minute >= self._back_at[key]:
                time = -1000 if shift is None else START + (minute + shift) * MINUTE
                _, offset = self.log.publish(number % 2, {"k": key, "n": minute}, time)
                self.log.publish(number % 2, {"k": key, "disk": 1}, time)
                self.reports[key].append((minute, offset))
                if 3 < minute < MINUTES - 40 and self.rng.random() < 0.02:
                    self._back_at[key] = minute + self.rng.choice([17, 35])

    def _catch_up(self, now):
        """Read what exists now, in micro-batches that end anywhere. The clock jumps with the last one."""
        log, rng, ends = self.log, self.rng, list(map(len, self.log.events))
        is_backlog = sum(ends) - sum(log.committed) > 2 * len(SHIFTS)
        if is_backlog and rng.random() < 0.5:
            log.restart(now)
        for is_last in [False] * is_backlog * rng.randrange(6) + [True]:
            end = ends if is_last else list(map(rng.randint, log.committed, ends, strict=True))
            time = BatchTime(self.since, now, log.offsets(), {TOPIC: dict(enumerate(end))})
            log.task = msgspec.structs.replace(log.task, time=time)
            self.since, self.clock = now, now - DEFAULT_GRACE if is_last else self.clock
            log.batch(end, self.clock, now)


@pytest.mark.usefixtures("short_windows")
@pytest.mark.parametrize("seed", seeds(3, 40))
def test_no_alert_is_lost_or_invented(seed, tmp_path):
    (fleet := Fleet(seed, tmp_path)).play()
    for key, reports in fleet.reports.items():
        changes = [n["event"]["offset"] for n in fleet.alerts("changed", key, "firing")]
        assert changes == [offset for _, offset in reports[1:]], key
        outages = {offset: range(last, back) for (last, offset), (back, _) in pairwise(reports) if back > last + 1}
        seen = {offset for offset, minutes in outages.items() if fleet.live_minutes.issuperset(minutes)}
        silences = [n["event"]["offset"] for n in fleet.alerts("quiet", key, "silent")]
        runs = len(fleet.alerts("run", key, "firing"))
        if SHIFTS[key] == 0:
            assert (silences, runs) == (list(outages), 1 + len(outages)), key
        assert seen <= set(silences) <= set(outages), key
        assert len(fleet.alerts("quiet", key, "resolved")) == len(silences), key
        assert 1 + len(seen) <= runs <= 1 + len(outages), key
    assert len(fleet.live_minutes) < MINUTES
