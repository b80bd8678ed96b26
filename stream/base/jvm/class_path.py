"""Finds the jars that the settings of Spark add to the driver's class path."""

import glob
import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from urllib.parse import unquote, urlsplit


def added_jars(conf: Mapping[str, str]) -> Iterator[Path]:
    """Yield those of ``spark.driver.extraClassPath`` and ``spark.jars``. A remote one has only its path."""
    for path in map(Path, filter(None, conf.get("spark.driver.extraClassPath", "").split(os.pathsep))):
        with suppress(OSError):  # Java skips an entry that it cannot read, and takes none for a URI
            yield from path.parent.glob("*.jar") if path.name == "*" else filter(Path.exists, [path])
    for entry in filter(None, map(str.strip, conf.get("spark.jars", "").split(","))):
        if urlsplit(entry).scheme in ("", "file", "local"):
            yield from map(Path, glob.glob(str(path_of(entry))))  # noqa: PTH207 (pathlib takes no absolute pattern)
        else:
            yield path_of(entry)


def path_of(url: str) -> Path:
    """Return the path in a URL."""
    return Path(unquote(urlsplit(url).path))
