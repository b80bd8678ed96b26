"""The lifecycle of the job's process: locking, recovery, the checks of the brokers, Spark and shutdown."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext
from functools import partial
from typing import TYPE_CHECKING

from tocsin.index.segments.storage.outages import waiting_for_store
from tocsin.schemas.functions.texts import set_analyser
from tocsin.stream.base.common.lock import FolderLock
from tocsin.stream.base.common.stop import StopRequest
from tocsin.stream.base.config.log_files import log_to_file
from tocsin.stream.base.config.log_format import report_error
from tocsin.stream.base.config.query_names import EVENTS
from tocsin.stream.base.config.settings import Settings
from tocsin.stream.driver.active_run import ActiveRun, Tenure
from tocsin.stream.driver.blockage_watch import BlockageWatch
from tocsin.stream.driver.context import READY_FILE, JobContext
from tocsin.stream.driver.polling import polling
from tocsin.stream.driver.standby_run import StandbyRun
from tocsin.stream.kafka import clients
from tocsin.stream.kafka.acls import check_acls, required_acls
from tocsin.stream.kafka.output_topics import check_output_topics
from tocsin.stream.kafka.topics import ensure_topics
from tocsin.stream.monitoring.endpoint import Endpoint
from tocsin.stream.spark.cluster import has_checked_workers
from tocsin.stream.spark.executors import ExecutorWatch
from tocsin.stream.spark.gateway import suppress_if_jvm_exited
from tocsin.stream.spark.kernel_cache import ensure_compiled
from tocsin.stream.spark.probe import JvmProbe
from tocsin.stream.spark.scheduler import Scheduler
from tocsin.stream.spark.session import JvmLaunch, launching_jvm, spark_session
from tocsin.stream.spark.shims import active_session, gateway_of
from tocsin.stream.state.startup.config_checks import check_host, check_settings
from tocsin.stream.state.startup.preparation import Preparation
from tocsin.stream.state.startup.recovery import inspect, recover

if TYPE_CHECKING:
    from pyspark.sql import SparkSession

__all__ = ["READY_FILE", "Job", "run"]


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
    """One process of the job; `run` blocks until a signal or an error."""

    def __init__(self, settings: Settings) -> None:
        set_analyser(settings.matching.analyser)
        self._settings = settings
        self._context = JobContext(
            settings, lambda log: StopRequest(log, partial(report_error, settings.job.log_format))
        )

    def run(self) -> None:
        """Start the job, supervise it, and shut it down."""
        self._context.stop.install_signal_handlers()
        try:
            self._run_locked()
        finally:
            self._context.stop.done()

    def _run_locked(self) -> None:
        context, settings = self._context, self._settings
        with self._locks():  # of its own, because recovery can replace the index directory and the lock file in it
            damage = self._recover()
        with (
            waiting_for_store(context.log),  # only now, so that a mistyped address fails quickly
            self._locks() as lock,
            Endpoint(settings.metrics.listen, context.instruments, context.state) as endpoint,
            launching_jvm(settings) as launch,  # meanwhile, the checks mostly wait for the brokers
        ):
            lock.record_endpoint(endpoint.url)
            if endpoint.url is not None:
                context.log(f"metrics are at {endpoint.url}/metrics")
            ensure_topics(settings)
            with clients.BrokerMetadata(settings, required_acls(settings)) as ends:
                check_acls(settings, ends)
                check_output_topics(settings, context.log)
                self._compile()
                if not context.stop.requested:
                    blockages = BlockageWatch(context)
                    with context.counts, polling("blockage-watch", blockages.poll, blockages.interval):
                        self._run(ends, damage, launch)

    @contextmanager
    def _locks(self) -> Iterator[FolderLock]:
        context, name = self._context, self._settings.job.name
        with (
            FolderLock(context.place.folder, "job.index_dir", name) as lock,
            FolderLock(context.checkpoint, "job.checkpoint_dir", name),
        ):
            yield lock

    def _recover(self) -> str | None:
        """Repair a local index. Return the damage of one in an object store, which another job may still be using."""
        context, topic = self._context, self._settings.topics.subscriptions
        if context.place.is_remote:
            return inspect(context.place, context.checkpoint / EVENTS, topic)
        recover(context.place, context.checkpoint / EVENTS, topic, context.log)
        return None

    def _compile(self) -> None:
        """Compile the kernels up front. Compiling in a worker would delay events and block Spark's shutdown."""
        context = self._context
        context.state.enter("compiling kernels")
        ensure_compiled(self._settings.job.engine, log_to_file(self._settings), context.stop, context.log)

    def _run(self, ends: clients.BrokerMetadata, damage: str | None, launch: JvmLaunch | None) -> None:
        context = self._context
        if self._settings.job.standby:
            standby = StandbyRun(context, ends, damage)
            with self._spark(launch) as (spark, jvm):
                standby.run(spark, jvm)
            return
        prepared = Preparation(self._settings, context.place, context.checkpoint, ends, context.log, damage).prepare()
        with closing(ActiveRun(context, ends, prepared)) as active, self._spark(launch) as (spark, _):
            active.match(spark, Tenure())

    @contextmanager
    def _spark(self, launch: JvmLaunch | None) -> Iterator[tuple[SparkSession, JvmProbe]]:
        self._context.enter_state("starting Spark")
        is_borrowed = active_session() is not None
        spark = spark_session(self._settings, self._context.log, launch)
        gateway = gateway_of(spark)
        try:
            if (page := spark.sparkContext.uiWebUrl) is not None:
                self._context.log(f"Spark's web UI is at {page}")
            with JvmProbe(spark, watches_stages=self._settings.job.standby) as jvm, self._watch_executors(spark):
                self._context.state.jvm_silence = jvm.silent_seconds
                yield spark, jvm
        finally:
            if not is_borrowed:
                with suppress_if_jvm_exited(gateway):
                    spark.stop()

    def _watch_executors(self, spark: SparkSession) -> AbstractContextManager[object]:
        if not has_checked_workers(spark.sparkContext):
            return nullcontext()
        return ExecutorWatch(Scheduler(spark), self._context.log, self._context.stop.begin)
