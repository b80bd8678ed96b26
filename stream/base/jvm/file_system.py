"""Builds the jar of the file system that writes Spark's checkpoints without a child process for each file."""

from __future__ import annotations

from pathlib import Path

from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.jvm.java_compiler import build_jar, cached_jar, spark_jars

SOURCE = Path(__file__).with_name("CheckpointFileSystem.java")
FILE_SYSTEM = f"tocsin.{SOURCE.stem}"


def file_system_jar() -> Path | None:
    """Return the jar, building it unless it is cached. None if that fails, because it only saves time."""
    jar = cached_jar("file-system", source := SOURCE.read_text())
    try:
        if not jar.exists():
            build_jar(jar, SOURCE.name, source, spark_jars("hadoop-client-api", "slf4j-api"))
    except TocsinError:
        return None
    return jar
