"""Probes find lost matches that no real event shows, raise no false alarm, and leave no trace in a task's output."""

import json
import random
import time

import msgspec
import numpy as np
import pytest

from tests.fuzz.draw import Draw
from tests.support.seeds import seeds
from tests.support.stream import ratifying_tasks
from tests.support.stream.ratification import publish_miscompiled, run_logged
from tests.support.stream.ratifying_tasks import FIRST, LATER, SCHEMA, keyed, task_of
from tests.support.stream.worker_records import batch_of
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.search.observer import StatisticsObserver
from tocsin.index.search.reader import Snapshot
from tocsin.index.segments.segment import write_segment
from tocsin.index.updates.writer import IndexWriter
from tocsin.schemas.alerts import AlertPolicy
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.records import Subscription
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.monitoring.ratification import FindingLog
from tocsin.stream.records.decoding import Decoding
from tocsin.stream.tasks.match_task import JobRanking
from tocsin.stream.workers import matcher, prober, ratifier
from tocsin.stream.workers.cpu_budget import CpuBudget

UNUSUAL = {
    "paused": {"filter": "a = 1", "paused": True},
    "expired": {"filter": "a = 1", "not_after": "2001-01-01T00:00:00Z"},
    "future": {"filter": "a = 1", "not_before": "2999-01-01T00:00:00.000001Z"},
    "impossible": {"filter": "a exists and a not exists"},
    "elsewhere": {"filter": "`$topic` = 'other'"},
    "not an event": {"filter": "`$top` = 'x'"},
    "silence": {"filter": "a = 1", "alert": {"per": ["host"], "silence": "1m"}},
    "until": {"filter": "a = 1", "alert": {"on_change": True, "resolved": True, "until": "a = 2"}},
}
SATISFIABLE = len(FIRST) - 1 + 4
BATCH = batch_of(*keyed([{"unused": 1}]))


@pytest.fixture(autouse=True)
def allowance(monkeypatch):
    """Give every block a full round of probes, and no other check."""
    seconds = [60.0]
    monkeypatch.setattr(CpuBudget, "allowance", lambda self: seconds[0])
    monkeypatch.setattr(ratifier.Ratifier, "check", lambda *arguments: None)
    monkeypatch.setattr(prober, "FIRST_PROBES", prober.MAX_PROBES)
    monkeypatch.setattr(matcher, "prober", prober.Prober)
    return seconds


@pytest.fixture(scope="module", params=[1, 2], ids=["unsharded", "sharded"])
def task(request, tmp_path_factory):
    return task_of(tmp_path_factory.mktemp("index"), request.param, FIRST | UNUSUAL, LATER)


def run(task, batch=BATCH, **changes):
    return ratifying_tasks.run(task, batch, **changes)


def lose(monkeypatch, is_lost):
    match = Snapshot.match

    def losing(snapshot, block, most=None):
        found = match(snapshot, block, most)
        return found.take(np.flatnonzero(~is_lost(found, block)))

    monkeypatch.setattr(Snapshot, "match", losing)


@pytest.mark.parametrize(
    "changes",
    [{}, {"top": 1}, {"ranking": JobRanking("g", 2)}, {"top": 3, "ranking": JobRanking("g", 1, True)}],
    ids=str,
)
def test_a_correct_engine_raises_no_alarm_and_probes_are_neither_emitted_nor_counted(task, changes):
    counts, findings = run(task, **changes)
    assert (findings, counts.ratification_differences, counts.ratification_errors) == ([], 0, 0)
    assert counts.ratification_probes >= SATISFIABLE
    assert (counts.records, counts.matches, counts.dead_letters, counts.ratified_pairs) == (1, 0, 0, 0)


def test_a_job_with_avro_events_is_probed_too(task):
    counts, findings = run(task, batch_of(*keyed([b"\0\0"])), decoding=Decoding("avro", json.dumps(SCHEMA)))
    assert (counts.ratification_probes > 0, findings) == (True, [])


def test_the_event_statistics_see_no_probe(task, monkeypatch):
    seen = []
    monkeypatch.setattr(StatisticsObserver, "see", lambda self, block, _: seen.append(block.size))
    run(task)
    assert seen == [1] * 2 * task.shards


@pytest.mark.parametrize("seed", seeds(1, 12))
def test_random_subscriptions_raise_no_alarm(tmp_path, seed):
    subscriptions = [*Draw(seed).population(), Subscription("satisfiable", parse_filter("a = 1"))]
    task, segment = task_of(tmp_path, 1), write_segment(tmp_path, BlockEngine(), subscriptions)
    counts, findings = run(task, version=IndexWriter(tmp_path).publish([segment], [], {}), top=seed % 3)
    assert (counts.ratification_probes > 0, findings) == (True, [])


@pytest.mark.parametrize("top", [0, 1])
def test_the_loss_of_a_tenth_of_the_ids_is_found_in_one_round(tmp_path, monkeypatch, top):
    task = task_of(tmp_path, 1, {f"s{n:04}": {"filter": f"n = {n}"} for n in range(2000)})
    lose(monkeypatch, lambda found, block: found.subscription >= 1800)
    monkeypatch.setattr(prober.random, "Random", lambda seed=1, kind=random.Random: kind(seed))
    counts, findings = run(task, top=top)
    assert counts.ratification_probes == prober.MAX_PROBES > counts.ratification_differences > 0
    assert all(one.id >= "s1800" and one.text == "a lost match with score 1.0" for one in findings)


@pytest.mark.parametrize(("top", "event"), [(1, {"x": 1}), (0, {"$top": 1})])
def test_a_loss_under_a_top_k_limit_only_is_found(tmp_path, monkeypatch, top, event):
    task = task_of(tmp_path, 1, {"best": {"filter": "n = 1", "priority": 1}, "other": {"filter": "n = 1"}})
    lose(monkeypatch, lambda found, block: block.top[found.event] > 0)
    _, findings = run(task, batch_of(*keyed([event])), top=top)
    assert {(one.id, one.text, one.probe_top) for one in findings} == {
        ("best", "a lost match with score 2.0", 1),
        ("other", "a lost match with score 2.0 for subscription 'best'", 1),
    }


@pytest.mark.parametrize("shards", [1, 2])
@pytest.mark.parametrize("alert", [None, AlertPolicy(cooldown=60_000_000)], ids=["plain", "policy"])
def test_the_logged_command_reproduces_a_lost_match(tmp_path, shards, alert):
    task = task_of(tmp_path, shards, {"good": {"filter": "n > 0"}})
    bad = Subscription("it's bad", parse_filter("n = 1 and `$key` = 'k'"), alert=alert, not_after=10**6)
    _, findings = run(task, version=publish_miscompiled(tmp_path, bad, "n = 7", shards), top=2)
    lines = []
    FindingLog(load_settings(overrides=[f"job.index_dir={tmp_path}"], environ={}), lines.append).write(findings)
    (line,) = lines
    result = run_logged(line, "--json")
    (difference,) = json.loads(result.stdout)["differences"]
    assert (result.returncode, difference["subscription"]) == (1, bad.id)
    assert difference["violation"] == findings[0].text == "a lost match with score 2.0"
    assert run_logged(line, "--id=good").returncode == 0
    assert run_logged(line, "--probe=x").returncode == 2


def test_the_engine_is_not_interrupted(task, monkeypatch, allowance):
    answer, finished = matcher.answer_silently, []

    def slowly(*arguments):
        until = time.thread_time() + 0.1
        while time.thread_time() < until:
            sum(range(9999))
        finished.append(True)
        return answer(*arguments)

    allowance[0] = 0.02
    monkeypatch.setattr(matcher, "answer_silently", slowly)
    counts, findings = run(task)
    assert (len(finished), findings) == (task.shards, [])
    assert counts.ratification_ns >= 1e8


def test_an_error_or_too_many_matches_do_not_fail_the_task(task, monkeypatch):
    counts, findings = run(msgspec.structs.replace(task, matches_at_once=2))
    assert (counts.ratification_timeouts, findings) == (task.shards, [])
    monkeypatch.setattr(matcher, "answer_silently", lambda *arguments: 1 / 0)
    counts, findings = run(task)
    assert (counts.ratification_errors, findings[0].is_error) == (task.shards, True)


def test_nothing_is_built_without_credit(task, allowance, monkeypatch):
    allowance[0] = 0.0
    monkeypatch.delattr(prober.Probe, "build")
    counts, findings = run(task)
    assert (counts.ratification_probes, counts.ratification_ns, findings) == (0, 0, [])
