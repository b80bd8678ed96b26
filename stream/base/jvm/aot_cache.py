"""Stores and finds Java's ahead-of-time cache for Spark's JVM (JEP 483, 514 and 515).

It holds linked classes and the profiles of hot methods, so a JVM starts sooner and compiles the right code first.
A file's name has a digest of all that it was trained with, and its checksum. So one rename publishes it, and a cache of
another Java or other jars is never found.
"""

import fcntl
import hashlib
import os
import shutil
import sys
import zlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from tocsin.index.segments.storage.cache_folder import cache_folder
from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.common.wording import LogFunction
from tocsin.stream.base.jvm.java import java_home

COMMAND = "tocsin compile"

OPTIONS = (
    "-XX:+UnlockDiagnosticVMOptions",
    # By default the cache has machine code, which Java 25 runs on any processor without a check (JDK-8388703).
    "-XX:-AOTAdapterCaching",
    "-XX:-AOTStubCaching",
)
"""For the JVM that is trained, and for each that uses its cache."""


class AotCache:
    """The cache for the present Java, a Spark installation, and the jars that follow Spark's own on the class path."""

    def __init__(self, spark_home: Path, jars: Sequence[Path]) -> None:
        self.spark_home = spark_home
        self.jars = jars

    def class_path(self) -> list[Path]:
        """Return all jars. Java needs one order, and would expand a wildcard in that of the host's file system."""
        return [*sorted(self.spark_home.glob("jars/*.jar")), *self.jars]

    def files(self) -> list[Path]:
        """Return the files that were trained with the present Java and jars, without reading them."""
        with suppress(OSError):
            pattern = self._name("*")
            return [file for folder in _folders() for file in folder.glob(pattern)]
        return []

    def find(self, warn: LogFunction) -> Path | None:
        """Return an intact file, if there is one. A damaged one could crash the JVM at any time."""
        for file in self.files():
            with suppress(OSError):
                if file.stem.endswith(_checksum(file)):
                    return file
            warn(f"leaving out the AOT cache {file}, which is damaged or unreadable; run: {COMMAND}")
        return None

    @contextmanager
    def replacing(self) -> Iterator[Path]:
        """Yield the path for a new cache, in a folder that is removed afterwards. It replaces all earlier caches.

        Raises
        ------
        TocsinError
            Another training is running, or a file cannot be written.
        """
        installed, own = _folders()
        folder = installed if os.access(installed if installed.exists() else sys.prefix, os.W_OK) else own
        try:
            with _scratch_in(folder) as scratch:
                yield (fresh := scratch / "spark.aot")
                fresh.chmod(0o644)  # the job may run as another user
                name = self._name(_checksum(fresh))
                for earlier in folder.glob("spark-*.aot"):
                    earlier.unlink()
                fresh.rename(folder / name)
        except BlockingIOError:
            raise TocsinError(f"another training is writing to {folder}; wait for it") from None
        except OSError as error:
            raise TocsinError(
                f"cannot write {error.filename or folder} ({error.strerror}); check the permissions and the free space"
            ) from error

    def _name(self, checksum: str) -> str:
        """Like the JVM, this tells files apart by their size and time."""
        files = [java_home() / "lib" / "modules", *self.class_path()]
        inputs = [(str(file), (status := file.stat()).st_size, int(status.st_mtime)) for file in files]
        digest = hashlib.sha256(ascii((OPTIONS, inputs)).encode()).hexdigest()
        return f"spark-{digest[:16]}-{checksum}.aot"


def _folders() -> tuple[Path, Path]:
    """Return the folder in the installation, and the one for a user who may not write there."""
    installation = hashlib.sha256(os.fsencode(sys.prefix)).hexdigest()[:16]
    return Path(sys.prefix, "share", "tocsin"), cache_folder().absolute() / "aot" / installation


@contextmanager
def _scratch_in(folder: Path) -> Iterator[Path]:
    """Lock the folder, and yield an empty one inside it. What a killed training has left there is large."""
    scratch = folder / "training"
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "training.lock").open("ab") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        shutil.rmtree(scratch, ignore_errors=True)
        scratch.mkdir()
        try:
            yield scratch
        finally:
            shutil.rmtree(scratch, ignore_errors=True)


def _checksum(file: Path) -> str:
    checksum = 0
    with file.open("rb") as content:
        while chunk := content.read(2**20):
            checksum = zlib.crc32(chunk, checksum)
    return f"{checksum:08x}"
