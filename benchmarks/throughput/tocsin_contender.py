"""Tocsin as a contender; `benchmarks.throughput.contenders` describes the protocol.

The same script runs the present code and the release, so it uses only the names that the release has. The present code
keeps those as aliases. Arguments: ``build | serve``, the workload's folder, and the index directory.
"""

from __future__ import annotations

import hashlib
import json
import sys
import time
from collections.abc import Callable, Iterator
from importlib import import_module
from pathlib import Path
from typing import Any

import pyarrow as pa

matcher, rows, spool = (import_module(f"stream.{name}") for name in ("matcher", "rows", "spool"))
codec = import_module("schemas.json_codec")
IS_RELEASE = not matcher.__name__.startswith("tocsin.")


def build(folder: Path, index: str) -> None:
    """Index the workload's filters in one segment, as version 1. A subscription's id is its line number."""
    writer = import_module("index.writer")
    subscriptions = [
        codec.decode_subscription(f"{number:07}", json.dumps({"filter": text}).encode())
        for number, text in enumerate((folder / "filters").read_text().splitlines())
    ]
    segment = writer.write_segment(index, import_module("index.engines").engine_named("block"), subscriptions)
    writer.IndexWriter(index).publish([segment], [], {})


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
        self._match_one = self._single_event_call(index)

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
            batches = iter([self._batch.slice(start, min(size, count - start))])
            if stage == "matches":
                output = matcher.answer_batches(MatchOnly(self._task), batches)
            else:
                output = matcher.match_batches(self._task, batches)
            for _ in output:
                pass

    @staticmethod
    def _single_event_call(index: str) -> Callable[[bytes], object]:
        """Return ``tocsin.Matcher.match``. The release has no such class, so it matches a block of one event."""
        if not IS_RELEASE:
            import_module("tocsin.index.jit.compilation").await_kernels("block")  # never measure the oracle
            return import_module("tocsin").Matcher.open(index).match  # type: ignore[no-any-return]
        snapshot = matcher.index_reader(index, "block").at(1, None)
        to_block = import_module("index.event_block").EventBlock.from_events
        return lambda value: snapshot.ids(snapshot.match(to_block([codec.decode_event(value)])))


def serve(worker: Worker) -> None:
    """Answer the commands on standard input."""
    for line in sys.stdin:
        command, *numbers = line.split()
        reply: object
        if command == "answers":
            reply = worker.answers()
        else:
            started = time.thread_time_ns()
            worker.run(command, *map(int, numbers))
            reply = time.thread_time_ns() - started
        print(json.dumps(reply), flush=True)


if __name__ == "__main__":
    if sys.argv[1] == "build":
        build(Path(sys.argv[2]), sys.argv[3])
    else:
        serve(Worker(Path(sys.argv[2]), sys.argv[3]))
