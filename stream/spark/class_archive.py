"""Creates a class-data sharing archive (JEP 310 and 350) of Spark's classes, which shortens Spark's startup.

``python -m tocsin.stream.spark.class_archive`` starts Spark, runs the kinds of query that the job uses, and has the
JVM dump the loaded classes. A JVM ignores an archive from another Java version or other jars, and logs a warning.
A job that launches its own JVM runs this module in the background if the archive is missing or outdated.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.common.watchdog import Watchdog
from tocsin.stream.base.config.log_files import output_file
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.base.jvm.archived_classes import archive_file, record_attempt
from tocsin.stream.base.jvm.java import java_home
from tocsin.stream.spark.environment import require_spark
from tocsin.stream.spark.heartbeat import beat, beat_batches
from tocsin.stream.spark.session import DAEMON_MODULE, JAVA_OPTIONS, quote_option, spark_session
from tocsin.stream.spark.shims import gateway_of

if TYPE_CHECKING:
    from pyspark.sql import SparkSession

SECONDS = 300.0
"""Timeout for the sample query, and for the JVM to write the archive."""

LOWEST_PRIORITY = 19


def make_archive(file: Path) -> None:
    """Write the archive, replacing any existing one.

    Raises
    ------
    TocsinError
        The folder is not writable, Spark fails to start, or the JVM wrote no archive.
    """
    require_spark()
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        tempfile.TemporaryFile(dir=file.parent).close()
    except OSError as error:
        raise TocsinError(
            f"cannot write {file} ({error.strerror}); Spark works without it, but starts more slowly"
        ) from error
    fresh = _unfinished(file, os.getpid())
    with tempfile.TemporaryDirectory(prefix="tocsin-archive-") as folder:
        log = Path(folder) / "spark.log"
        printed = output_file(log)
        os.environ["SPARK_SUBMIT_OPTS"] = f"-XX:ArchiveClassesAtExit={fresh}"  # applies to Spark, not its launcher
        own = [f"job.log_file={log}", f"job.checkpoint_dir={folder}", "job.master=local[1]"]
        own.append(f"spark.{DAEMON_MODULE}=pyspark.daemon")  # the job's would compile kernels
        # The JVM cannot extend the present archive, so it starts from Java's own.
        base = quote_option(f"-XX:SharedArchiveFile={java_home() / 'lib' / 'server' / 'classes.jsa'}")
        spark = spark_session(load_settings(None, [*own, f"spark.{JAVA_OPTIONS}={base}"], environ={}))
        java = gateway_of(spark).proc
        _exercise(spark, Path(folder) / "progress")
        spark.stop()
        java.stdin.close()  # makes the JVM exit
        try:
            java.wait(SECONDS)
        except subprocess.TimeoutExpired:
            java.kill()
        if java.wait() or not fresh.exists():
            fresh.unlink(missing_ok=True)
            raise TocsinError(f"Java did not write {fresh}; it printed:\n{printed.read_text()[-1000:]}")
    with fresh.open("rb") as written:
        os.fsync(written.fileno())  # a truncated archive crashes every JVM that uses it
    fresh.rename(file)


@contextmanager
def archiving() -> Iterator[subprocess.Popen[bytes]]:
    """Make the archive in a process of the lowest priority. It ends with the block or this process, without a trace."""
    scratch = tempfile.mkdtemp(prefix="tocsin-archive-")
    process = subprocess.Popen(
        [sys.executable, "-P", "-m", __name__],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        env=os.environ | {"TMPDIR": scratch},
        process_group=0,  # in a session of its own, Linux would give it an equal share of the processors
    )
    unfinished = _unfinished(archive_file(), process.pid)
    watchdog = Watchdog('kill -s KILL -- "-$1"; rm -rf -- "$2" "$3"', str(process.pid), scratch, str(unfinished))
    try:
        with suppress(OSError):
            os.setpriority(os.PRIO_PGRP, process.pid, LOWEST_PRIORITY)
        yield process
    finally:
        watchdog.end()
        with suppress(ProcessLookupError, PermissionError):  # its JVM can outlive it
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        unfinished.unlink(missing_ok=True)
        shutil.rmtree(scratch, ignore_errors=True)


def _unfinished(file: Path, pid: int) -> Path:
    return file.with_suffix(f".{pid}")


def _exercise(spark: SparkSession, checkpoint: Path) -> None:
    """Run the code that the job runs: streaming micro-batches through Python workers, collected by Arrow."""
    beat(spark)
    ticks = spark.readStream.format("rate").option("rowsPerSecond", 100).load().selectExpr("value AS id")
    query = ticks.writeStream.foreachBatch(lambda frame, _: frame.mapInArrow(beat_batches, "id long").toArrow())
    running = query.option("checkpointLocation", str(checkpoint)).start()
    deadline = time.monotonic() + SECONDS
    while running.isActive and len(running.recentProgress) < 3 and time.monotonic() < deadline:
        time.sleep(0.1)
    running.stop()


def main() -> int:
    """Create the archive. A failure is reported but exits with 0, because the archive is optional."""
    try:
        make_archive(archive_file())
    except Exception as error:  # Py4J's and PySpark's errors have no common base class
        print(f"tocsin: {error}", file=sys.stderr)
        record_attempt(archive_file(), has_succeeded=False)
    else:
        record_attempt(archive_file(), has_succeeded=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
