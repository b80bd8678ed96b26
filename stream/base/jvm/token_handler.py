"""Builds the jar through which Spark's Java client gets OAUTHBEARER tokens from a Python function.

Kafka's own login handlers accept only JSON Web Tokens, and Amazon MSK's tokens are not. ``PythonTokenHandler.java`` is
compiled on first use with Janino, which is part of Spark, so neither a JDK nor a binary in the package is needed.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
import tempfile
import zipfile
from collections.abc import Mapping
from pathlib import Path
from types import MappingProxyType

from tocsin.index.segments.storage.cache_folder import CACHE_VARIABLE, cache_folder
from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.config.log_files import tail
from tocsin.stream.base.config.settings import Settings
from tocsin.stream.base.jvm.jars import connector_jars
from tocsin.stream.base.jvm.java import java_executable
from tocsin.stream.base.jvm.spark_home import spark_home

SOURCE = Path(__file__).with_name("PythonTokenHandler.java")
HANDLER = f"tocsin.{SOURCE.stem}"
COMPILER = "org.codehaus.commons.compiler.samples.CompilerDemo"
"""Janino's command line."""

KAFKA_PACKAGE = "org.apache.kafka."
RELOCATION = "kafkashaded."
"""Databricks has the Java client's packages under this prefix."""


def token_handler_jars(settings: Settings, provided: Mapping[str, Path] = MappingProxyType({})) -> list[Path]:
    """Return the handler's jar if the settings name a token callback, building it unless it is cached.

    ``provided`` has Spark's jars by artifact. With them, the build needs neither a download nor ``SPARK_HOME``.

    Raises
    ------
    TocsinError
        The jar cannot be built.
    """
    if "oauth_cb" not in settings.kafka.client:
        return []
    source, clients = SOURCE.read_text(), _local_jars(provided, "kafka-clients")
    if any(map(_is_relocated, clients)):
        source = source.replace(KAFKA_PACKAGE, RELOCATION + KAFKA_PACKAGE)
    jar = cache_folder() / "jars" / f"tocsin-token-handler-{hashlib.sha256(source.encode()).hexdigest()[:16]}.jar"
    if not jar.exists():
        try:
            janino = _local_jars(provided, "janino", "commons-compiler") or _janino()
            _build(jar, source, clients or connector_jars(), janino)
        except OSError as error:
            raise TocsinError(f"cannot write {jar}: {error}; set {CACHE_VARIABLE} to a writable folder") from error
    return [jar]


def _local_jars(provided: Mapping[str, Path], *artifacts: str) -> list[Path]:
    return [provided[name] for name in artifacts if name in provided and provided[name].exists()]


def _is_relocated(jar: Path) -> bool:
    if not zipfile.is_zipfile(jar):
        return False
    folder = (RELOCATION + KAFKA_PACKAGE).replace(".", "/")
    with zipfile.ZipFile(jar) as content:
        return any(name.startswith(folder) for name in content.namelist())


def _build(jar: Path, source: str, libraries: list[Path], janino: list[Path]) -> None:
    jar.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="build-", dir=jar.parent) as scratch:
        classes, file = Path(scratch, "classes"), Path(scratch, SOURCE.name)
        classes.mkdir()
        file.write_text(source)
        compiler = [str(java_executable()), "-cp", os.pathsep.join(map(str, janino)), COMPILER]
        arguments = ["-classpath", os.pathsep.join(map(str, libraries)), "-d", str(classes), str(file)]
        done = subprocess.run([*compiler, *arguments], capture_output=True, text=True, errors="replace", check=False)
        if done.returncode:
            raise TocsinError(
                f"cannot compile {SOURCE.name}: {tail(done.stdout + done.stderr)}; check that the installed PySpark is "
                f"a version that Tocsin supports, or replace oauth_cb in kafka.client by another login"
            )
        Path(shutil.make_archive(str(classes), "zip", classes)).replace(jar)


def _janino() -> list[Path]:
    folder = spark_home(os.environ.get("SPARK_HOME")) / "jars"
    return [*folder.glob("janino-*.jar"), *folder.glob("commons-compiler-*.jar")]
