"""Locates the class-data sharing archive that `spark.class_archive` creates to speed up Spark's startup."""

from __future__ import annotations

import hashlib
import os
import sys
import time
from contextlib import suppress
from pathlib import Path

from tocsin.index.segments.storage.cache_folder import cache_folder
from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.jvm.java import java_executable
from tocsin.stream.base.jvm.spark_home import spark_home

RETRY_SECONDS = 86_400
"""A failed attempt is not repeated for this long, because it would probably fail at each start."""


def archive_file() -> Path:
    """Return the archive's path. It is specific to the Python environment's jars, and is kept there if possible."""
    installed = Path(sys.prefix) / "share" / "tocsin" / "spark-classes.jsa"
    if os.access(sys.prefix, os.W_OK) or os.access(installed, os.R_OK):
        return installed
    return cache_folder() / "archives" / f"{hashlib.sha256(os.fsencode(sys.prefix)).hexdigest()[:16]}.jsa"


def archive_options() -> tuple[str, ...]:
    """Return the JVM options that use the archive, or none if there is no archive."""
    file = archive_file()
    return (f"-XX:SharedArchiveFile={file}",) if os.access(file, os.R_OK) else ()


def is_current(file: Path) -> bool:
    """Return whether the archive was made for the present Java and Spark."""
    with suppress(OSError, TocsinError):
        return file.exists() and _note_of(file).read_bytes() == _describe_inputs()
    return False


def is_attempt_due(file: Path) -> bool:
    """Return whether the archive is missing or outdated, can be written, and has not failed recently."""
    with suppress(OSError):
        file.parent.mkdir(parents=True, exist_ok=True)
        note = _note_of(file)
        has_failed = note.exists() and not note.stat().st_size and time.time() < note.stat().st_mtime + RETRY_SECONDS
        return os.access(file.parent, os.W_OK) and not (has_failed or is_current(file))
    return False


def record_attempt(file: Path, has_succeeded: bool) -> None:
    """Note what the archive was made for. The note of a failure is empty."""
    with suppress(OSError, TocsinError):
        _note_of(file).write_bytes(_describe_inputs() if has_succeeded else b"")


def _note_of(file: Path) -> Path:
    return file.with_suffix(".attempt")


def _describe_inputs() -> bytes:
    """A JVM rejects an archive once a jar has another modification time, as after any installation."""
    files = java_executable(), *(spark_home() / "jars").glob("spark-core_*.jar")
    return b"".join(b"%b %d\n" % (os.fsencode(file), file.stat().st_mtime) for file in files)
