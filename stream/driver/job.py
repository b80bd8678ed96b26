"""The lifecycle of the streaming job: locking, recovery, startup checks, the two queries and shutdown."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from tocsin._distribution import VERSION
from tocsin.schemas.errors import TocsinError
from tocsin.schemas.functions.texts import set_analyser
from tocsin.stream.alerts.feed import AlertFeed
from tocsin.stream.alerts.stage import StageContext
from tocsin.stream.commit.progress import Stopping
from tocsin.stream.common.index_location import IndexLocation
from tocsin.stream.common.lock import FolderLock
from tocsin.stream.common.stop import StopRequest
from tocsin.stream.config.log_files import log_to_file, output_file
from tocsin.stream.config.log_format import report_error
from tocsin.stream.config.query_names import EVENTS
from tocsin.stream.config.settings import Settings
from tocsin.stream.counts.recorder import MatchRecorder
from tocsin.stream.driver.compactor import Compactor
from tocsin.stream.driver.first_load import await_load, await_workers
from tocsin.stream.driver.supervisor import Supervisor
from tocsin.stream.kafka import clients
from tocsin.stream.kafka.acls import check_acls, required_acls
from tocsin.stream.kafka.output_topics import check_output_topics
from tocsin.stream.kafka.topics import ensure_topics
from tocsin.stream.monitoring.endpoint import Endpoint, JobState
from tocsin.stream.monitoring.instruments import Instruments
from tocsin.stream.monitoring.metrics import Metrics
from tocsin.stream.monitoring.reporter import Reporter
from tocsin.stream.queries.query_plans import QueryPlans
from tocsin.stream.queries.running_queries import RunningQueries
from tocsin.stream.spark.gateway import NOTICE_SECONDS
from tocsin.stream.spark.heartbeat import Heartbeat, wake
from tocsin.stream.spark.kernel_cache import ensure_compiled
from tocsin.stream.spark.session import spark_session
from tocsin.stream.startup.config_checks import check_host, check_settings, notification_encoding
from tocsin.stream.startup.preparation import Preparation, StartupState
from tocsin.stream.startup.recovery import recover

if TYPE_CHECKING:
    from pyspark.sql import SparkSession

READY_FILE = "TOCSIN_READY_FILE"
"""The environment variable that names a file to create once the initial load is done and both queries are running."""


def run(settings: Settings) -> int:
    """Run the job until SIGTERM or SIGINT, and return the exit code.

    Raises
    ------
    TocsinError
        The job cannot start, or a query failed.
    """
    os.umask(0o077)  # the index, checkpoint and log contain user data; Spark's processes inherit the mask
    check_settings(settings)
    clients.connect(settings)
    check_host(settings)
    Job(settings).run()
    return 0


class Job:
    """One run of the job; `run` blocks until a signal or an error."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        set_analyser(settings.matching.analyser)
        self._checkpoint = Path(settings.job.checkpoint_dir).absolute()
        self._place = IndexLocation.of(settings.job.index_dir, self._checkpoint)
        self._instruments = Instruments(settings.job.name)
        self._instruments.expect_dead_letters(settings.topics.event_topics, settings.topics.subscriptions)
        self._state = JobState(settings.job.name, VERSION, self._instruments, settings.metrics.stall_seconds)
        self._metrics = Metrics(self._instruments)
        self._reporter = Reporter(
            settings.job.metrics_interval_seconds, settings.job.metrics_file, settings.job.log_format
        )
        self._counts = MatchRecorder(self._checkpoint, self._place.address, self._reporter.log)
        self._stop = StopRequest(self._reporter.log, partial(report_error, settings.job.log_format))

    def run(self) -> None:
        """Start the job, supervise it, and shut it down."""
        self._stop.install_signal_handlers()
        try:
            self._run_locked()
        finally:
            self._stop.done()

    def _run_locked(self) -> None:
        self._recover()
        name = self._settings.job.name
        with (
            FolderLock(self._place.folder, "job.index_dir", name) as lock,
            FolderLock(self._checkpoint, "job.checkpoint_dir", name),
            Endpoint(self._settings.metrics.listen, self._instruments, self._state) as endpoint,
        ):
            lock.record_endpoint(endpoint.url)
            if endpoint.url is not None:
                self._reporter.log(f"metrics are at {endpoint.url}/metrics")
            ensure_topics(self._settings)
            with clients.BrokerMetadata(self._settings, required_acls(self._settings)) as ends:
                check_acls(self._settings, ends)
                check_output_topics(self._settings, self._reporter.log)
                self._compile()
                if not self._stop.requested:
                    with self._counts:
                        self._run(ends)

    def _recover(self) -> None:
        """Run recovery under its own locks, because it can replace the index directory and the lock file in it."""
        name = self._settings.job.name
        with (
            FolderLock(self._place.folder, "job.index_dir", name),
            FolderLock(self._checkpoint, "job.checkpoint_dir", name),
        ):
            topic = self._settings.topics.subscriptions
            recover(self._place, self._checkpoint / EVENTS, topic, self._reporter.log)

    def _compile(self) -> None:
        """Compile the kernels up front. Compiling in a worker would delay events and block Spark's shutdown."""
        self._state.enter("compiling kernels")
        ensure_compiled(self._settings.job.engine, log_to_file(self._settings), self._stop, self._reporter.log)

    def _run(self, ends: clients.BrokerMetadata) -> None:
        prepared = Preparation(self._settings, self._place, self._checkpoint, ends, self._reporter.log).prepare()
        with closing(self._alert_feed(prepared, ends)) as alerts:
            self._run_spark(prepared, ends, alerts)

    def _alert_feed(self, prepared: StartupState, ends: clients.BrokerMetadata) -> AlertFeed:
        """Return the feed. If there is an alert state, the stage recovers it while Spark starts."""
        settings, log = self._settings, prepared.alert_log
        assert log is not None
        encoding, instruments = notification_encoding(settings), self._instruments.alerts
        context = StageContext(settings, encoding, self._checkpoint, prepared.progress, instruments, self._reporter.log)
        alerts = AlertFeed(context, log.topic, self._place.address, prepared.writer, prepared.events_output, ends)
        if log.resumed is not None:
            alerts.start(*log.resumed)
        return alerts

    def _run_spark(self, prepared: StartupState, ends: clients.BrokerMetadata, alerts: AlertFeed) -> None:
        settings = self._settings
        self._enter_state("starting Spark")
        spark = spark_session(settings)
        if (page := spark.sparkContext.uiWebUrl) is not None:
            self._reporter.log(f"Spark's web UI is at {page}")
        outputs = prepared.subscriptions_output, prepared.events_output
        queries = RunningQueries(spark, prepared.progress, outputs, self._stop, Path(settings.job.log_file))
        try:
            if self._stop.requested:
                raise Stopping
            self._match(spark, queries, prepared, ends, alerts)
        except Stopping:
            pass
        finally:
            alerts.stop_clock()
            queries.shut_down()

    def _match(
        self,
        spark: SparkSession,
        queries: RunningQueries,
        prepared: StartupState,
        ends: clients.BrokerMetadata,
        alerts: AlertFeed,
    ) -> None:
        """Load the subscriptions, start the event query, and supervise both until a stop is requested."""
        settings, topics = self._settings, self._settings.topics
        plans = QueryPlans(
            settings,
            self._place,
            self._checkpoint,
            ends,
            prepared,
            self._metrics,
            self._reporter.log,
            self._counts,
            alerts,
        )
        beats = Heartbeat(spark, settings.job.heartbeat_seconds, self._metrics.idle_seconds)
        with beats, ExitStack() as later, self._stop_on_error(queries):
            awake = wake(spark)
            queries.start(plans.subscriptions(), clients.spark_options(settings))
            await_load(prepared.progress, ends.of(topics.subscriptions), queries, self._stop, self._enter_state)
            if not settings.job.master.startswith("local"):  # takes a minute on hosts without cached kernels
                await_workers(awake, queries, self._stop)
            compactor = later.enter_context(self._compactor())  # after the load, which merges would slow down
            self._metrics.begin_at(prepared.events_output.committed)
            queries.start(plans.events(), clients.spark_options(settings))
            self._ready()
            watch = self._watch(queries, compactor, prepared, ends, alerts)
            while not self._stop.wait(0.1):
                watch.poll()

    @contextmanager
    def _stop_on_error(self, queries: RunningQueries) -> Iterator[None]:
        """Start the stop deadline as soon as an error leaves the block, and set the state to "stopping".

        This must precede all other cleanup: stopping the merge process alone can take half of the deadline.
        """
        try:
            yield
        except Stopping:
            raise
        except TocsinError as error:
            self._stop.begin(error)
            raise
        except Exception as error:  # any JVM call can be the first to fail after the JVM exits
            queries.check_jvm(NOTICE_SECONDS)
            self._stop.begin(f"an internal error ended the job: {type(error).__name__}: {error}")
            raise
        finally:
            self._state.enter("stopping")

    def _enter_state(self, state: str) -> None:
        self._reporter.log(state)
        self._state.enter(state)

    def _ready(self) -> None:
        topics = self._settings.topics
        self._state.enter("matching", ready=True)
        self._reporter.log(f"ready: matching events from {topics.events}, notifications go to {topics.notifications}")
        if READY_FILE in os.environ:
            Path(os.environ[READY_FILE]).touch()

    def _compactor(self) -> Compactor:
        engine, analyser = self._settings.job.engine, self._settings.matching.analyser
        merged, log = self._instruments.merged, self._reporter.log
        return Compactor(self._place.address, self._output_file, engine, analyser, merged, log)

    def _watch(
        self,
        queries: RunningQueries,
        compactor: Compactor,
        prepared: StartupState,
        ends: clients.BrokerMetadata,
        alerts: AlertFeed,
    ) -> Supervisor:
        return Supervisor(
            self._place.address,
            prepared,
            ends,
            queries,
            compactor,
            self._output_file,
            self._stop,
            self._state,
            self._instruments,
            self._metrics,
            self._reporter,
            alerts,
        )

    @property
    def _output_file(self) -> Path:
        """The file that receives the merge process's output."""
        return output_file(Path(self._settings.job.log_file))
