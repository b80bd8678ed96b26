"""The folders of the kernel cache. Files are read from any of them, and written to the first that is writable."""

from __future__ import annotations

import hashlib
import sys
import tempfile
import uuid
from contextlib import suppress
from functools import cache
from pathlib import Path

from numba import config
from platformdirs import user_cache_path


@cache
def cache_folders() -> tuple[Path, Path]:
    """Return the folder in ``NUMBA_CACHE_DIR`` or else in the installation, and the one in the user's cache."""
    package, tag = Path(__file__).absolute().parent, sys.implementation.cache_tag
    name = f"tocsin-{tag}-{hashlib.sha256(bytes(package)).hexdigest()[:16]}"  # installations must not evict each other
    chosen = config.CACHE_DIR  # type: ignore[attr-defined]
    first = Path(chosen).absolute() / name if chosen else package / "__pycache__" / f"kernels-{tag}"
    return first, user_cache_path("numba") / name


@cache
def writable_folder() -> Path | None:
    """Create and return the first cache folder that this process can write to, if there is one."""
    for folder in cache_folders():
        with suppress(OSError):
            folder.mkdir(parents=True, exist_ok=True)
            tempfile.TemporaryFile(dir=folder).close()
            return folder
    return None


def read_cached(name: str) -> list[bytes]:
    """Return the content of each copy of a cache file."""
    found = []
    for folder in cache_folders():
        with suppress(OSError):
            found.append((folder / name).read_bytes())
    return found


def write_cached(name: str, content: bytes) -> None:
    """Write a cache file atomically.

    Raises
    ------
    OSError
        No folder is writable, or the disk is full.
    """
    file = (writable_folder() or cache_folders()[0]) / name
    file.parent.mkdir(parents=True, exist_ok=True)
    temporary = file.with_name(f".{uuid.uuid4().hex}.tmp")
    try:
        temporary.write_bytes(content)
        temporary.replace(file)
    finally:
        temporary.unlink(missing_ok=True)
