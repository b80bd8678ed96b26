"""A file that names the state topic which an index follows. Several jobs can index one subscriptions topic."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

FILE = "state-topic"


def write_label(folder: Path, state_topic: str) -> None:
    """Name the state topic. Without the file, clients only take longer to look subscriptions up."""
    if read_label(folder) != state_topic:
        with suppress(OSError):
            (folder / FILE).write_text(f"{state_topic}\n")


def read_label(folder: Path) -> str | None:
    """Return the state topic's name, or None if the file is missing, unreadable or incomplete."""
    with suppress(OSError, ValueError):
        name, end, _ = (folder / FILE).read_text().partition("\n")
        return name if end else None
    return None
