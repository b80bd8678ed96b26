"""Measures the alert stage without Spark: its time per match, its memory per key, and its recovery from a snapshot."""

from __future__ import annotations

import multiprocessing
import random
import tempfile
import threading
import time
from collections.abc import Iterable
from concurrent.futures import ProcessPoolExecutor
from contextlib import closing, suppress
from pathlib import Path

import msgspec
import psutil

from benchmarks.support.samples import Samples
from tocsin.index.alerts.messages import AlertEvent, Definition, MatchGroup
from tocsin.index.alerts.state import AlertState
from tocsin.index.columns.gc_pause import no_garbage_collection
from tocsin.stream.alerts.position import AlertOutput, Position
from tocsin.stream.alerts.rounds import MessageSpool, merge_by_time
from tocsin.stream.alerts.snapshots import snapshot_rows
from tocsin.stream.alerts.stage import AlertStage, StageContext
from tocsin.stream.commit.progress import IndexProgress, Stopping
from tocsin.stream.config.settings import load_settings
from tocsin.stream.jvm.broker import Broker
from tocsin.stream.kafka import clients
from tocsin.stream.kafka.topics import ensure_topics
from tocsin.stream.monitoring.instruments import Instruments
from tocsin.stream.workers.encoding import Encoding

SUBSCRIPTIONS, MATCHES = 10_000, 10
SAMPLE, REPEATS, RESTARTS, SEED = 20_000, 5, 3, 1


class StateRow(msgspec.Struct, frozen=True):
    """The CPU time per suppressed match, the resident memory per key, and the time to load the snapshot."""

    keys: int
    microseconds_per_match: Samples
    bytes_per_key: float
    restart_seconds: Samples


def measure_state(keys: int) -> StateRow:
    """Fill a state with cooldowns, match random ones of its keys again, and recover it from a broker."""
    # A process that has freed memory would reuse it, which hides the state's size.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        return pool.submit(_measure_state, keys).result()


def _measure_state(keys: int) -> StateRow:
    state, pairs, rng = AlertState(10**11), keys // MATCHES, random.Random(SEED)
    state.update([Definition(b"s%d" % n, b'{"per":["k"],"cooldown":"1h"}') for n in range(SUBSCRIPTIONS)])
    state.process(_events([0]))  # loads the kernel
    before = psutil.Process().memory_info().rss
    for start in range(0, pairs, 200):
        state.process(_events(range(start, min(start + 200, pairs))))
    resident = psutil.Process().memory_info().rss - before
    with tempfile.TemporaryDirectory(prefix="tocsin-bench-") as name:
        samples = (_events(rng.choices(range(pairs), k=SAMPLE)) for _ in range(REPEATS))
        times = [1e6 * _time_round(state, events, Path(name)) / SAMPLE / MATCHES for events in samples]
        return StateRow(keys, times, resident / keys, _time_restarts(state, Path(name)))


def _events(numbers: Iterable[int]) -> list[AlertEvent]:
    def group(number: int) -> MatchGroup:
        ids = [b"s%d" % ((number * MATCHES + n) % SUBSCRIPTIONS) for n in range(MATCHES)]
        return MatchGroup(b'{"k":["host-%d"]}' % number, ids, [2**20] * MATCHES)

    return [AlertEvent(0, 0, [group(number)], [], ("tocsin.events", 0, number, None)) for number in numbers]


def _time_round(state: AlertState, events: list[AlertEvent], folder: Path) -> float:
    """Time a round of two partitions, from the messages of the log on. The stage also pauses the garbage collector."""
    with closing(MessageSpool(folder)) as spool, no_garbage_collection():
        for start in range(0, len(events), 1_000):
            spool.add(b"%d" % (start // 1_000 % 2), msgspec.msgpack.encode(events[start : start + 1_000]))
        events.clear()
        began = time.thread_time()
        alerts = sum(len(state.process(some)) for some in merge_by_time(spool))
        assert not alerts, "every key is known"
        return time.thread_time() - began


def _time_restarts(state: AlertState, folder: Path) -> Samples:
    with Broker() as broker:
        settings = load_settings(None, [f"kafka.bootstrap_servers={broker.bootstrap_servers}"], {})
        ensure_topics(settings)
        with clients.BrokerMetadata(settings) as ends:
            output = AlertOutput.open(settings, ends)
        with closing(output.producer):
            for row in snapshot_rows(state, "benchmark"):
                output.producer.commit_rows([row])
            context = StageContext(settings, Encoding(), folder, IndexProgress(0, {}), Instruments("").alerts, print)
            position = Position(output.topic.id, 0, snapshot="benchmark")
            return [_time_restart(AlertStage(context, output, position), state.keys) for _ in range(RESTARTS)]


def _time_restart(stage: AlertStage, keys: int) -> float:
    def recover() -> None:
        with suppress(Stopping):
            stage.run()

    thread, began = threading.Thread(target=recover, daemon=True), time.monotonic()
    thread.start()
    while stage.offset < 0 and thread.is_alive():
        time.sleep(0.01)
    seconds = time.monotonic() - began
    stage.stopping.set()
    thread.join()
    assert stage.state.keys == keys
    return seconds
