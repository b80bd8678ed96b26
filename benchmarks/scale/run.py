"""Load as many keyword subscriptions into the job as it takes in an hour, then match, restart and check it.

Workload: `benchmarks.scale.workload`, as filter text. The subscriptions are published while the job runs, always some
micro-batches ahead of it, on the same cores. The event rate is that of a backlog with top 10. After a restart, all
matches of a few events must be the oracle's. Memory is the peak proportional set size of the job's processes, sampled
during the load, and again from the moment that the restarted job is ready.

Command: ``python -m benchmarks.scale [--minutes 60] [--size 100000000] [--backlog-seconds 20]``
"""

from __future__ import annotations

import argparse
import contextlib
import tempfile
import time
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

import msgspec
import psutil
from confluent_kafka import Consumer, Producer, TopicPartition

from benchmarks.harness.job import BenchJob, loading_seconds
from benchmarks.scale.workload import CHECKED_EVENTS, KeywordLoad
from benchmarks.support import command
from benchmarks.support.processes import children_of, role_of
from benchmarks.support.results import RESULTS, require_folder, write_json
from benchmarks.support.sampler import Watch
from benchmarks.support.timing import processor
from tocsin.index.segments.manifest import latest
from tocsin.schemas.errors import TocsinError
from tocsin.schemas.records import Notification
from tocsin.stream.jvm.broker import Broker
from tocsin.stream.kafka import clients

SLICE = 250_000
AHEAD = 1_000_000
"""The subscriptions that wait for the job during the load: two micro-batches."""

TOP = 10
SILENCE_SECONDS = 600.0


class Outcome(msgspec.Struct):
    """The figures of one run. ``cpu_us`` is the load's CPU time per subscription, by process."""

    processor: str
    subscriptions: int = 0
    load_seconds: float = 0.0
    minutes_and_sizes: list[tuple[float, int]] = []
    cpu_us: dict[str, float] = {}
    peak_megabytes: dict[str, float] = {}
    disk_megabytes: dict[str, float] = {}
    segments: int = 0
    events_per_second: float = 0.0
    restart_seconds: float = 0.0
    restart_peak_megabytes: dict[str, float] = {}
    checked_matches: int = 0


class Usage(Watch):
    """Samples the CPU time and the peak memory of a job's processes, by their role."""

    def __init__(self, pid: int) -> None:
        super().__init__(pause=5.0)
        self._driver = psutil.Process(pid)
        self._seconds: dict[tuple[str, int], float] = {}
        self.peak_megabytes: dict[str, float] = {}

    def cpu_seconds(self) -> Counter[str]:
        """Return the CPU time so far. It lacks the last seconds of processes that have ended."""
        totals = Counter[str]()
        for (role, _), seconds in self._seconds.copy().items():
            totals.update({role: seconds})
        return totals

    def __exit__(self, *error: object) -> None:
        super().__exit__(*error)
        self._look()

    def _look(self) -> None:
        megabytes = Counter[str]()
        for process in (self._driver, *children_of(self._driver)):
            with contextlib.suppress(psutil.Error):
                role, times = role_of(process, self._driver.pid), process.cpu_times()
                self._seconds[role, process.pid] = times.user + times.system
                megabytes.update(dict.fromkeys((role, "all"), process.memory_full_info().pss / 1e6))
        self.peak_megabytes = dict(Counter(self.peak_megabytes) | megabytes)


def main(argv: Sequence[str] | None = None) -> None:
    """Run the benchmark, print its figures and store them in ``benchmarks/results``."""
    parser = command.parser("benchmarks.scale", __doc__)
    parser.add_argument("--minutes", type=command.amount, default=60.0, help="duration of the load (60)")
    parser.add_argument("--size", type=command.count, default=100_000_000, help="most subscriptions (100,000,000)")
    parser.add_argument("--backlog-seconds", type=command.amount, default=20.0, help="least time for the events (20)")
    options = parser.parse_args(argv)
    require_folder(RESULTS)
    with tempfile.TemporaryDirectory(prefix="tocsin-bench-") as folder, Broker(Path(folder, "broker")) as broker:
        outcome = measure(broker.bootstrap_servers, Path(folder), options)
    write_json(RESULTS / "scale.json", outcome)
    print(msgspec.json.format(msgspec.json.encode(outcome)).decode())


def measure(bootstrap: str, folder: Path, options: argparse.Namespace) -> Outcome:
    """Run the job twice on the same files: to load and match a backlog, and to check it after a restart."""
    outcome, workload = Outcome(processor()), KeywordLoad(min(SLICE, options.size))
    with BenchJob(bootstrap, folder, "job.top=0") as job:
        with Usage(job.pid) as usage:
            _load(job, workload, options, outcome)
        outcome.peak_megabytes = usage.peak_megabytes
        outcome.cpu_us = {role: 1e6 * seconds / workload.size for role, seconds in usage.cpu_seconds().items()}
        outcome.segments = len(latest(folder / "index").segments)
        outcome.disk_megabytes = {name: _megabytes(folder / name) for name in ("index", "checkpoint", "broker")}
        print(f"loaded: {outcome}", flush=True)
        outcome.events_per_second = _event_rate(job, workload, options.backlog_seconds)
        print(f"matched {outcome.events_per_second:,.0f} events/s", flush=True)
    restarted = BenchJob(bootstrap, folder, "job.top=0", patience=loading_seconds(workload.size))
    _publish(restarted, workload.events(1, TOP))
    began = time.monotonic()
    with restarted as job, Usage(job.pid) as usage:
        job.await_lag(0)
        outcome.restart_seconds = time.monotonic() - began
        print(f"restarted in {outcome.restart_seconds:.0f} s", flush=True)
        outcome.checked_matches = _check(job, workload)
    outcome.restart_peak_megabytes = usage.peak_megabytes
    return outcome


def _load(job: BenchJob, workload: KeywordLoad, options: argparse.Namespace, outcome: Outcome) -> None:
    """Publish subscriptions until the time is up, and wait for the job to index the last of them."""
    began, indexed = time.monotonic(), 0
    while True:
        seconds = time.monotonic() - began
        manifest = latest(Path(job.settings.job.index_dir))
        if (size := sum(manifest.absorbed.values())) > indexed:
            indexed = size
            outcome.minutes_and_sizes.append((round(seconds / 60, 2), indexed))
            print(f"{seconds / 60:.1f} min: {indexed:,} subscriptions in {len(manifest.segments)} segments", flush=True)
        is_feeding = seconds < 60 * options.minutes and workload.size < options.size
        if is_feeding and workload.size - indexed < AHEAD:
            job.subscribe(workload.next_slice())
        elif indexed == workload.size:
            outcome.subscriptions, outcome.load_seconds = indexed, seconds
            return
        else:
            job.check()
            time.sleep(1.0)


def _event_rate(job: BenchJob, workload: KeywordLoad, least_seconds: float) -> float:
    """Return the rate of the first backlog that takes long enough to outweigh the cost of a micro-batch."""
    _match(job, workload.events(CHECKED_EVENTS, TOP))  # the workers open the index
    count = 500
    while (seconds := _match(job, workload.events(count, TOP))) < least_seconds:
        print(f"{count:,} events took {seconds:.1f} s", flush=True)
        count *= 3
    return count / seconds


def _publish(job: BenchJob, events: Sequence[bytes]) -> None:
    producer = Producer(clients.producer(job.settings) | {"queue.buffering.max.messages": len(events)})
    for number, event in enumerate(events):
        producer.produce(job.settings.topics.events, event, str(number))
    producer.flush()


def _match(job: BenchJob, events: Sequence[bytes]) -> float:
    """Return the seconds from publishing events until they are committed."""
    began = time.monotonic()
    _publish(job, events)
    job.await_lag(0)
    return time.monotonic() - began


def _check(job: BenchJob, workload: KeywordLoad) -> int:
    """Compare all matches of the checked events with the oracle's, and return their number."""
    expected, topic = workload.expected(), job.settings.topics.notifications
    with contextlib.closing(Consumer(clients.reader(job.settings) | {"enable.partition.eof": True})) as consumer:
        partitions = [TopicPartition(topic, number) for number in range(job.settings.topics.partitions)]
        for partition in partitions:
            partition.offset = consumer.get_watermark_offsets(partition)[1]
        _match(job, workload.events(CHECKED_EVENTS, 0))
        consumer.assign(partitions)
        found: list[list[Notification]] = [[] for _ in expected]
        unfinished = len(partitions)
        while unfinished and (message := consumer.poll(SILENCE_SECONDS)) is not None:
            if message.error() is not None:
                unfinished -= 1
            else:
                notification = msgspec.json.decode(message.value() or b"", type=Notification)
                found[int(notification.event.key or 0)].append(notification)
    ranked = (sorted(own, key=lambda notification: notification.rank) for own in found)
    if [[(match.subscription, match.score) for match in own] for own in ranked] != expected:
        raise TocsinError(f"the job found {[*map(len, found)]} matches, which differ from {[*map(len, expected)]}")
    return sum(map(len, expected))


def _megabytes(folder: Path) -> float:
    size = 0
    for file in folder.rglob("*"):
        with contextlib.suppress(FileNotFoundError):  # a merge deletes files meanwhile
            size += file.stat().st_blocks * 512
    return size / 1e6
