"""While another process compiles, small work is done without any kernel, and with the engine's results."""

import fcntl
import json
import random
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

import numpy as np
import pytest
from typer.testing import CliRunner

from tests.support.alert_workload import random_event, random_filter, random_policy, vary_policy
from tests.support.leaf_examples import PREDICATE_EXAMPLES
from tests.support.seeds import seeds
from tocsin import Matcher, ValidationError
from tocsin.index.api import oracle_search, searchable_set
from tocsin.index.primitives.jit import compilation, marker
from tocsin.index.primitives.jit.cache import KernelMissing, cached_only, is_cached_only
from tocsin.index.primitives.jit.folders import writable_folder
from tocsin.index.primitives.jit.interpreter import interpreting, is_interpreting, python_form
from tocsin.index.primitives.jit.kernel import Kernel, kernel
from tocsin.stream.apps.cli.command_table import app

NOW = datetime(2026, 1, 1, tzinfo=UTC)
SUBSCRIPTIONS = {
    "late": {"filter": "origin = 'JFK' and delay > 60", "priority": 1, "labels": {"desk": "ops"}},
    "é": "origin in ('JFK' ^0.5, 'LGA')",
    "z": "origin = 'JFK' ^0.5",
    "text": "note has 'snow' or note glob '*ice'",
    "some": {"filter": "origin = 'JFK' and delay = 5", "mode": "relaxed"},
    "over": {"filter": "origin exists", "not_after": "2025-01-01T00:00:00Z"},
    "gone": "origin exists",
}
EVENTS = [
    {"origin": "JFK", "delay": 75, "note": "Snow"},
    {"origin": ["JFK", "LGA"], "$top": 1, "$weights": {"origin": {"LGA": 0.25}}},
    "not an event",
    {"unsupported": object()},
    {},
]


@pytest.fixture
def compiling(monkeypatch):
    """Return a context in which another process seems to compile, and kernels can only be interpreted."""

    def forbid(called, *arguments):
        assert is_interpreting(), f"{called} was called"
        return python_form(called)(*arguments)

    @contextmanager
    def context():
        with open(writable_folder() / marker.state_file("block", "progress"), "wb") as lock:  # noqa: PTH123
            fcntl.flock(lock, fcntl.LOCK_EX)
            with monkeypatch.context() as patch:
                patch.setenv(compilation.MODE_VARIABLE, "background")
                patch.setattr(Kernel, "__call__", forbid)
                yield
            marker.mark("block")

    key = uuid.uuid4().hex
    monkeypatch.setattr(marker, "target_key", lambda: key)
    monkeypatch.setattr(compilation, "_compilations", {})
    yield context
    for file in writable_folder().glob(f"*-{key}.*"):
        file.unlink()


def filled():
    matcher = Matcher()
    matcher.add_many(SUBSCRIPTIONS)
    assert len(matcher) == len(SUBSCRIPTIONS)
    assert matcher.remove("gone")
    return matcher


def answers(matcher):
    errors = []
    many = [
        matcher.match_many(EVENTS, top=top, time=NOW, on_error=lambda *error: errors.append(repr(error)))
        for top in (None, 2)
    ]
    with pytest.raises(ValidationError) as one:
        matcher.match(EVENTS[2])
    with pytest.raises(ValidationError) as first:
        matcher.match_many(EVENTS)
    single = [matcher.match(event, time=NOW) for event in EVENTS[:2]]
    lookups = len(matcher), matcher.get("late"), "gone" in matcher, matcher.explain("late", EVENTS[0])
    return many, single, errors, str(one.value), str(first.value), lookups


def test_a_new_matcher_answers_alike_before_and_after_the_kernels_are_ready(compiling, monkeypatch):
    expected = answers(filled())
    assert [match.id for match in expected[1][0]] == ["late", "some", "text", "z", "é"]
    with compiling():
        matcher = filled()
        assert answers(matcher) == expected
    monkeypatch.setenv(compilation.MODE_VARIABLE, "background")
    monkeypatch.delattr(oracle_search, "best_matches")
    assert answers(matcher) == expected


def test_a_saved_index_answers_and_changes_without_kernels(compiling, tmp_path, monkeypatch):
    def change(matcher):
        matcher.add("z", "delay > 1")
        matcher.add("new", "delay > 2")
        matcher.remove("some")
        return matcher

    filled().save(tmp_path)
    expected = answers(Matcher.open(tmp_path)), answers(change(Matcher.load(tmp_path)))
    with compiling():
        opened, loaded = Matcher.open(tmp_path), change(Matcher.load(tmp_path))
        assert (answers(opened), answers(loaded)) == expected
    monkeypatch.delattr(oracle_search, "best_matches")
    opened.refresh()
    assert (answers(opened), answers(loaded)) == expected


def alert_history(matcher, seed, rounds):
    """Edit policies, send events and move the clock. Return all results as text, with the ids of the incidents."""
    results = []
    for number in rounds:
        rng, start = random.Random(f"{seed} {number}"), NOW + timedelta(minutes=12 * number)
        for id_ in rng.sample("abcdefgh", 3 if number else 8):
            old = matcher.get(id_)
            policy = vary_policy(rng, {"per": []} | old.alert) if old and rng.random() < 0.7 else random_policy(rng)
            scope = "tenant = 'a'" if id_ in "ab" else None
            matcher.add(id_, random_filter(rng), alert=policy, labels={"round": str(number)}, scope=scope)
        rng.choice([matcher.pause, matcher.resume, matcher.remove])(rng.choice(matcher.subscriptions()).id)
        matcher.add_many({"plain": "x > 0", "best": "x = 3 ^2"})
        events = [*(random_event(rng) for _ in range(40)), "not an event", random_event(rng)]
        times = [start + timedelta(seconds=15 * n) for n in range(len(events))]
        results.append(matcher.notify(events, times, top=1, on_error=lambda *error: results.append(error)))
        silences = matcher.advance(start + timedelta(minutes=12))
        results.extend([[one.time for one in silences], sorted(map(repr, silences)), matcher.firing()])
        matcher.remove("plain"), matcher.remove("best")
    return list(map(repr, results))


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("seed", seeds(1, 4))
def test_policies_answer_at_once_and_keep_their_state_when_the_kernels_arrive(compiling, monkeypatch, seed):
    expected = alert_history(Matcher(), seed, range(6))
    with compiling():
        matcher = Matcher()
        before = alert_history(matcher, seed, range(3))
    monkeypatch.setenv(compilation.MODE_VARIABLE, "background")
    monkeypatch.delattr(oracle_search, "best_matches")
    assert "Alert(" in str(before)
    assert before + alert_history(matcher, seed, range(3, 6)) == expected


def test_every_kind_of_predicate_notifies_without_kernels(compiling):
    with compiling():
        for text, matching, other in PREDICATE_EXAMPLES.values():
            matcher = Matcher()
            matcher.add("s", text, alert={"on_change": True, "until": f"not ({text})", "resolved": True})
            results = matcher.notify([other, matching, matching, other], [NOW] * 4)
            assert [[alert.status for alert in own] for own in results] == [[], ["firing"], [], ["resolved"]], text


def test_a_saved_alert_state_continues_without_kernels(compiling, tmp_path):
    matcher = Matcher()
    matcher.add("s", "load > 90", alert={"per": "host", "on_change": True, "resolved": True})
    ((opened,),) = matcher.notify([{"host": "a", "load": 95}], [NOW])
    matcher.save(tmp_path)
    with compiling():
        loaded = Matcher.load(tmp_path)
        assert [one.incident for one in loaded.firing()] == [opened.incident]
        ((ended,),) = loaded.notify([{"host": "a", "load": 5}], [NOW])
    assert (ended.status, ended.incident) == ("resolved", opened.incident)


def test_a_notify_that_waits_for_the_kernels_remembers_each_event_once(compiling, monkeypatch):
    with compiling():
        matcher = Matcher()
        matcher.add("s", "x = 1", alert={"count": 100, "within": "1h"})
    verdicts = iter([False] * 50)
    monkeypatch.setattr(matcher._index, "poll_kernels", lambda: False)
    monkeypatch.setattr(oracle_search, "monotonic", iter(range(10**6)).__next__)
    monkeypatch.setattr(oracle_search, "_is_too_slow", lambda *_: next(verdicts, True))
    assert [n for n, own in enumerate(matcher.notify([{"x": 1}] * 150, [NOW] * 150)) if own] == [99]


def test_a_matcher_uses_the_first_stage_at_once_and_the_oracle_while_a_kernel_is_missing(compiling, monkeypatch):
    """Each round lacks a later kernel, so that the call is interrupted at every step of a build and of a search."""
    expected, asked, best_matches = answers(filled()), [], oracle_search.best_matches
    monkeypatch.setattr(oracle_search, "best_matches", lambda *given: asked.append(1) or best_matches(*given))
    monkeypatch.setenv(compilation.MODE_VARIABLE, "background")
    call, calls_left = Kernel.__call__, [0]

    def call_or_miss(called, *arguments):
        calls_left[0] -= 1
        if calls_left[0] == 0:
            assert is_cached_only()
            raise KernelMissing(marker.state_file("block", "late"))
        return call(called, *arguments)

    with compiling(), monkeypatch.context() as patch:
        patch.setattr(Kernel, "__call__", call_or_miss)
        marker.mark(marker.first_stage_of("block"))
        assert (answers(filled()), asked) == (expected, [])
        late = writable_folder() / marker.state_file("block", "late")
        for calls in range(1, -calls_left[0], 7):
            late.unlink(missing_ok=True)
            matcher, calls_left[0] = filled(), calls
            assert answers(matcher) == expected
            assert bool(asked) == (calls_left[0] == 0)
            asked.clear()
            late.touch()
            assert (answers(matcher), asked) == (expected, [])
            calls_left[0] = 0


def test_a_kernel_that_is_not_cached_is_missing_instead_of_compiled():
    with cached_only(), pytest.raises(KernelMissing, match="_double"):
        _double(np.zeros(1, np.int8))


@kernel
def _double(numbers):
    numbers[0] *= 2


def test_a_kernel_that_is_not_loaded_is_interpreted_instead_of_compiled():
    numbers = np.array([2**62 + 1])
    with interpreting():
        _double(numbers)
    assert (numbers[0], _double.signatures) == (2 - 2**63, [])


@pytest.mark.parametrize("many", ["events", "subscriptions"])
def test_only_work_that_outlasts_the_compilation_waits(compiling, monkeypatch, many):
    waiting, finish = threading.Event(), threading.Event()
    monkeypatch.setattr(searchable_set, "await_kernels", lambda *_: waiting.set() or finish.wait(600))
    monkeypatch.setattr(compilation.Compilation, "estimate", lambda _: (0.9, 1.0))
    events = EVENTS[:1] * (10_000 if many == "events" else 1)
    with ThreadPoolExecutor(1) as pool:
        try:
            with compiling():
                matcher = filled()
                with monkeypatch.context() as slow:
                    slow.setattr(oracle_search, "monotonic", iter(range(10**6)).__next__)
                    slow.setattr(oracle_search, "_SECONDS_PER_SUBSCRIPTION", float(many == "subscriptions"))
                    large = pool.submit(matcher.match_many, events)
                    assert waiting.wait(60)
                expected = matcher.match(events[0])
        finally:
            finish.set()
        assert large.result() == [expected] * len(events)


@pytest.mark.parametrize("end", ["time", "save"])
def test_after_a_failed_compilation_the_oracle_answers_until_compiling_pays_off(
    compiling, monkeypatch, caplog, tmp_path, end
):
    expected = answers(filled())
    monkeypatch.setenv(compilation.MODE_VARIABLE, "background")
    monkeypatch.setattr(compilation, "writable_folder", lambda: None)
    compilation._warn_once.cache_clear()
    with monkeypatch.context() as patch:
        patch.setattr(Kernel, "__call__", None)
        matcher = filled()
        assert answers(matcher) == expected
        if end == "time":
            patch.setattr(oracle_search, "monotonic", iter(range(0, 10**6, 1000)).__next__)
            matcher.match(EVENTS[0])
    if end == "save":
        matcher.save(tmp_path)
    monkeypatch.delattr(oracle_search, "best_matches")
    assert answers(matcher) == expected
    assert caplog.text.count("cannot compile in the background") == 1


def test_check_explain_and_preview_need_no_kernel(compiling, tmp_path):
    index, event, filter_ = str(tmp_path / "index"), tmp_path / "event.json", "note has 'snow' and delay > 60"
    filled().save(index)
    event.write_text(json.dumps(EVENTS[0]))
    commands = [
        ["check", filter_, str(event), "--explain"],
        ["preview", filter_, str(event)],
        ["explain", "late", str(event), "--index", index],
        ["explain", str(event), "--index", index, "--time", "2026-05-01T08:00:00Z"],
    ]

    def run():
        results = [CliRunner().invoke(app, command, catch_exceptions=False) for command in commands]
        assert [result.exit_code for result in results] == [0] * len(commands)
        return [result.output for result in results]

    expected = run()
    with compiling():
        assert run() == expected


def test_the_other_tests_call_the_kernels_even_if_the_cache_is_empty(compiling, monkeypatch):
    monkeypatch.delattr(oracle_search, "best_matches")
    assert not marker.is_marked("block")
    assert filled().match(EVENTS[0])
