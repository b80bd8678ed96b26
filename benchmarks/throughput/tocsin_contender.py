"""Tocsin as a contender; `benchmarks.throughput.contenders` describes the protocol.

The same script runs the present code and any release, so it uses the names that the first release has. The present code
keeps those as aliases. Arguments: ``build | serve``, the workload's folder, the index directory, and an extra
subscription or ``null``.
"""

from __future__ import annotations

import hashlib
import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from importlib import import_module
from pathlib import Path
from typing import Any

import pyarrow as pa

matcher, rows, spool = (import_module(f"stream.{name}") for name in ("matcher", "rows", "spool"))
codec = import_module("schemas.json_codec")
HAS_API = matcher.__name__.startswith("tocsin.")
"""The first release has no ``tocsin.Matcher``, and cannot import rules."""


def build(folder: Path, extra: object, index: str) -> int:
    """Index the workload in one segment, as version 1, and return the CPU nanoseconds. An id is a line number."""
    if not HAS_API:
        return _build_without_api(folder, index)
    lines = (folder / "subscriptions").read_bytes().splitlines() + [json.dumps(extra).encode()] * (extra is not None)
    import_module("tocsin.index.jit.compilation").await_kernels("block")  # never measure the oracle
    for some in (lines[:100], lines):  # the first round loads the kernels
        loaded, started = import_module("tocsin").Matcher(), time.thread_time_ns()
        loaded.add_many((f"{number:07}", json.loads(line)) for number, line in enumerate(some))
        loaded.match({})
    nanoseconds = time.thread_time_ns() - started
    loaded.save(index)
    return nanoseconds


def _build_without_api(folder: Path, index: str) -> int:
    started = time.thread_time_ns()
    writer = import_module("index.writer")
    subscriptions = [
        codec.decode_subscription(f"{number:07}", json.dumps({"filter": text}).encode())
        for number, text in enumerate((folder / "filters").read_text().splitlines())
    ]
    segment = writer.write_segment(index, import_module("index.engines").engine_named("block"), subscriptions)
    writer.IndexWriter(index).publish([segment], [], {})
    return time.thread_time_ns() - started


class MatchOnly(matcher.Run):  # type: ignore[misc, name-defined]
    """A matching task that stops before it encodes the notifications."""

    def answer(self, matched: Any) -> Iterator[pa.RecordBatch]:
        """Yield nothing."""
        return iter(())


class Worker:
    """The job's matching task on a workload's events."""

    def __init__(self, folder: Path, index: str) -> None:
        self.events = (folder / "events").read_bytes().splitlines()
        count = len(self.events)
        self._batch = pa.record_batch(
            {
                "key": pa.nulls(count, pa.binary()),
                "value": pa.array(self.events, pa.binary()),
                "partition": pa.array([0] * count, pa.int32()),
                "offset": pa.array(range(count), pa.int64()),
                "millis": pa.array(range(1_700_000_000_000, 1_700_000_000_000 + count), pa.int64()),
            }
        )
        decoding = import_module("stream.decoding").Decoding()
        no_spool = spool.SpoolPlan(f"{index}/spool", 1 << 40)
        self._task = matcher.MatchTask(index, 1, "events", decoding, 0, "match", False, no_spool)
        self._match_one, self._match_many = _library_calls(index)

    def answers(self) -> dict[str, Any]:
        """Return each event's matching rules, and a digest of all notifications."""
        matches: list[list[int]] = [[] for _ in self.events]
        digest = hashlib.sha256()
        for batch in matcher.match_batches(self._task, iter([self._batch])):
            for kind in (rows.DEAD_LETTER, rows.FAILED):
                for value in rows.values_of([batch], kind):
                    sys.exit(f"the task rejected an event: {value[-300:]!r}")
            for value in rows.values_of([batch], rows.NOTIFICATION):
                digest.update(value)
                notification = json.loads(value)
                matches[notification["event"]["offset"]].append(int(notification["subscription"]))
        return {"matches": matches, "digest": digest.hexdigest()}

    def run(self, stage: str, size: int, count: int) -> None:
        """Process the first ``count`` events up to a stage, in tasks of ``size`` events."""
        for start in range(0, count, size):
            if stage == "call":
                self._match_one(self.events[start])
                continue
            if stage == "many":
                self._match_many(self.events[start : min(start + size, count)])
                continue
            batches = iter([self._batch.slice(start, min(size, count - start))])
            if stage == "matches":
                output = matcher.answer_batches(MatchOnly(self._task), batches)
            else:
                output = matcher.match_batches(self._task, batches)
            for _ in output:
                pass

    def thread_speed_up(self, size: int, count: int) -> float:
        """Return how many times as fast two threads do a number of runs as one thread, by the clock."""
        seconds = []
        for threads in (1, 2):
            with ThreadPoolExecutor(threads) as pool:
                started = time.perf_counter()
                list(pool.map(lambda _: self.run("many", size, count), range(8)))
                seconds.append(time.perf_counter() - started)
        return seconds[0] / seconds[1]


def _library_calls(index: str) -> tuple[Callable[[bytes], object], Callable[[list[bytes]], object]]:
    """Return ``match`` and ``match_many`` of a ``tocsin.Matcher``, or their nearest equivalents."""
    if HAS_API:
        opened = import_module("tocsin").Matcher.open(index)
        return opened.match, opened.match_many
    snapshot = matcher.index_reader(index, "block").at(1, None)
    to_block = import_module("index.event_block").EventBlock.from_events

    def match_many(values: list[bytes]) -> object:
        return snapshot.ids(snapshot.match(to_block([codec.decode_event(value) for value in values])))

    return lambda value: match_many([value]), match_many


def _time_load() -> int:
    """Build the index again in a new process, whose caches of parsed predicates are empty."""
    with tempfile.TemporaryDirectory(prefix="tocsin-bench-") as folder:
        script = [sys.executable, "-P", "-W", "ignore::DeprecationWarning", __file__]
        return int(subprocess.check_output([*script, "build", sys.argv[2], f"{folder}/index", sys.argv[4]]))


def serve(worker: Worker) -> None:
    """Answer the commands on standard input."""
    for line in sys.stdin:
        command, *numbers = line.split()
        reply: object
        if command == "answers":
            reply = worker.answers()
        elif command == "load":
            reply = _time_load()
        elif command == "threads":
            reply = worker.thread_speed_up(*map(int, numbers))
        else:
            started = time.thread_time_ns()
            worker.run(command, *map(int, numbers))
            reply = time.thread_time_ns() - started
        print(json.dumps(reply), flush=True)


if __name__ == "__main__":
    if sys.argv[1] == "build":
        print(build(Path(sys.argv[2]), json.loads(sys.argv[4]), sys.argv[3]))
    else:
        serve(Worker(Path(sys.argv[2]), sys.argv[3]))
