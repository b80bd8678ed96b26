"""While another process compiles, small work is done without any kernel, and with the engine's results."""

import fcntl
import json
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime

import pytest
from typer.testing import CliRunner

from tocsin import Matcher, ValidationError
from tocsin.index.api import matcher as matcher_module
from tocsin.index.api import oracle_search
from tocsin.index.jit import compilation, marker
from tocsin.index.jit.folders import writable_folder
from tocsin.index.jit.kernel import Kernel
from tocsin.stream.command_table import app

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
    """Return a context in which another process seems to compile, and calling a kernel fails."""

    def forbid(kernel, *_):
        raise AssertionError(f"{kernel} was called")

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
    monkeypatch.setattr(marker, "target_key", lambda _: key)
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


@pytest.mark.parametrize("many", ["events", "subscriptions"])
def test_only_work_that_outlasts_the_compilation_waits(compiling, monkeypatch, many):
    waiting, finish = threading.Event(), threading.Event()
    monkeypatch.setattr(matcher_module, "await_kernels", lambda _: waiting.set() or finish.wait(600))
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
