"""Runs a temporary broker and job, whose JVM writes the AOT cache. It uses none of the user's settings."""

import os
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tocsin.index.primitives.jit.progress import Show, showing_progress
from tocsin.schemas.errors import TocsinError
from tocsin.stream.apps.training.workload import Workload
from tocsin.stream.base.config.job_tables import Job
from tocsin.stream.base.config.kafka_tables import Kafka, Topics
from tocsin.stream.base.config.setting_types import Engine
from tocsin.stream.base.config.settings import Settings
from tocsin.stream.base.jvm.broker import Broker
from tocsin.stream.base.jvm.file_system import file_system_jar
from tocsin.stream.base.jvm.jars import broker_jars, connector_jars
from tocsin.stream.driver.job_process import JobProcess
from tocsin.stream.kafka.topics import ensure_topics
from tocsin.stream.spark.aot_launch import RECORDING_VARIABLE, cache_for, is_accepted
from tocsin.stream.spark.environment import set_environment

TITLE = "training Java's AOT cache"

JOB_MODULE = "tocsin.stream.apps.training.recorded_job"

STEADY_SECONDS = 30.0
"""The duration of the steady load. Three times as much gives no lower latency."""

USUAL_START_SECONDS = 25.0

STARTS_PER_TRAINING = 3
"""Apart from the steady load, a training takes about this many times as long as the start of its broker and job."""

MAX_SECONDS = 900.0

KEPT_VARIABLES = (
    *("PATH", "HOME", "TMPDIR", "LANG", "LC_", "LD_LIBRARY_PATH", "DYLD_", "JAVA_HOME", "PYTHON"),
    *("XDG_CACHE_HOME", "TOCSIN_CACHE_DIR", "NUMBA_", "TOCSIN_PORTABLE"),
)
"""Prefixes of the variables that locate the programs, the jars and the kernels. A training inherits no others."""


def train_if_needed(engine: Engine) -> None:
    """Train the cache unless it is current or this Spark cannot have one. The engine's kernels must be compiled.

    The progress is shown on standard error.

    Raises
    ------
    TocsinError
        The training has failed. An earlier cache is kept.
    """
    cache = cache_for([*connector_jars(), *filter(None, [file_system_jar()])], {})
    if cache is None:
        return
    with _without_settings():
        if (file := cache.find(lambda _: None)) and is_accepted(cache, file):
            return
    print(f"tocsin: {TITLE} on a temporary job, once", file=sys.stderr)
    broker_jars()  # a download may need the user's proxy
    with showing_progress(TITLE, is_logged=True) as show, cache.replacing() as output, _without_settings():
        clock = _Clock(show)
        with tempfile.TemporaryDirectory(prefix="tocsin-training-") as folder, Broker() as broker:
            _train(_settings(Path(folder), broker, engine), Path(folder), output, clock)
        if not is_accepted(cache, output):
            raise TocsinError("Java rejects the cache that it has just written; try another build of Java")


def _train(settings: Settings, folder: Path, output: Path, clock: _Clock) -> None:
    job = JobProcess(settings, folder)  # in the same working directory, because a kept path can be relative
    job.command = [sys.executable, "-P", "-m", JOB_MODULE, str(job.settings_file), str(output)]

    def check() -> None:
        clock.tick(is_starting=not job.ready)
        job.check()

    ensure_topics(settings)
    job.start(**{RECORDING_VARIABLE: str(output.with_suffix(".recording"))})
    try:
        workload = Workload(settings, check)
        workload.subscribe()
        workload.publish_backlog()
        while not job.ready:
            check()
            time.sleep(0.1)
        workload.publish_steadily(STEADY_SECONDS)
        job.terminate(0)
        while job.wait(0.1) is None:
            clock.tick(is_starting=False)
    finally:
        job.stop(0)
    if not output.exists():
        raise TocsinError(f"Java has written no cache; the log of the training ends with:\n{job.tail()}")


def _settings(folder: Path, broker: Broker, engine: Engine) -> Settings:
    return Settings(
        kafka=Kafka(bootstrap_servers=broker.bootstrap_servers),
        topics=Topics(partitions=2),
        job=Job(
            engine=engine,
            master="local[2]",
            index_dir=str(folder / "index"),
            checkpoint_dir=str(folder / "checkpoint"),
            log_file=str(folder / "spark.log"),
        ),
    )


class _Clock:
    """Shows the progress of a training, and ends it after `MAX_SECONDS`. Its start tells how fast the machine is."""

    def __init__(self, show: Show) -> None:
        self._show = show
        self._began = time.monotonic()
        self._start_seconds = USUAL_START_SECONDS

    def tick(self, is_starting: bool) -> None:
        elapsed = time.monotonic() - self._began
        if elapsed > MAX_SECONDS:
            raise TocsinError(f"the training has not ended within {MAX_SECONDS:g} s; try again on a quieter machine")
        if is_starting:
            self._start_seconds = max(self._start_seconds, elapsed)
        expected = STEADY_SECONDS + STARTS_PER_TRAINING * self._start_seconds
        self._show(min(elapsed / expected, 0.99), max(expected - elapsed, 0))


@contextmanager
def _without_settings() -> Iterator[None]:
    """Hide the user's variables. A JVM would obey an agent or a port in them, and could store them in its cache."""
    before = dict(os.environ)
    set_environment({name: value for name, value in before.items() if name.startswith(KEPT_VARIABLES)})
    try:
        yield
    finally:
        set_environment(before)
