"""Lets a job that has launched its own JVM shorten its next start, with a class archive."""

from __future__ import annotations

import os
import subprocess
import time
from contextlib import suppress

from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.jvm.archived_classes import archive_file, is_attempt_due, is_current, record_attempt
from tocsin.stream.base.jvm.spark_home import spark_home
from tocsin.stream.driver.context import JobContext
from tocsin.stream.driver.streaming_job import POLL_SECONDS, StreamingJob
from tocsin.stream.spark import class_archive

WAIT_SECONDS = 120.0
"""A scheduled run waits this long for the archive. If it did not wait, no short run would ever finish one."""


def archive_classes(job: StreamingJob, context: JobContext) -> None:
    """Make the archive if it is due, while a job that is ready runs. The job's end or error is left to the caller."""
    file = archive_file()
    if not (_uses_own_jars() and is_attempt_due(file)):
        return
    context.log("archiving Spark's classes in the background, once, so that later starts are faster")
    with suppress(OSError), class_archive.archiving() as process:
        while job.is_active and process.poll() is None and context.stop.error is None:
            time.sleep(POLL_SECONDS)
        if process.poll() is None and not _await_after_scheduled_run(process, context):
            return
    if not is_current(file):
        record_attempt(file, has_succeeded=False)
        context.log(f"Spark's classes were not archived, so starts stay slower; try python -m {class_archive.__name__}")


def _uses_own_jars() -> bool:
    """The archive would be of PySpark's own jars, and so of no use with a cluster's."""
    try:
        return spark_home(os.environ.get("SPARK_HOME")) == spark_home()
    except TocsinError:  # only SPARK_HOME has jars
        return False


def _await_after_scheduled_run(process: subprocess.Popen[bytes], context: JobContext) -> bool:
    """Return whether the process has ended or has had its time."""
    stop, deadline = context.stop, time.monotonic() + WAIT_SECONDS
    if not context.available_now or stop.error is not None or stop.is_signalled:
        return False
    context.log(f"waiting up to {WAIT_SECONDS:g} s for the archive of Spark's classes")
    while process.poll() is None and time.monotonic() < deadline and not stop.is_signalled:
        time.sleep(POLL_SECONDS)
    return not stop.is_signalled
