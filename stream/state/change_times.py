"""Tells when a subscription was last written. The index does not know that, but the job's state does."""

import sqlite3
from contextlib import closing, suppress
from pathlib import Path

import msgspec

from tocsin.stream.base.common.offsets import Offsets
from tocsin.stream.records.entries import Entry
from tocsin.stream.state.block_format import DamagedBlock
from tocsin.stream.state.block_locator import UNUSABLE_RUN
from tocsin.stream.state.entry_blocks import EntryBlocks
from tocsin.stream.state.entry_rows import EntryRows
from tocsin.stream.state.store import FILE


def change_time_of(entry: Entry | None) -> int | None:
    """Return the time of a subscription's write in microseconds. That of a seeded entry may be a rejected record's."""
    if entry is None or not entry.is_live or entry.seeded or entry.timestamp < 0:
        return None
    return entry.timestamp * 1000


def read_change_time(folder: Path, key: bytes, absorbed: Offsets) -> int | None:
    """Return `change_time_of` an id in the local state of a folder, if an index with these offsets has that write.

    It takes no lock and writes nothing, so it cannot hold up the job. A read that collides with a commit fails the
    state's checksums. The time is then unknown, as it is without the file.
    """
    address = f"{(folder / FILE).absolute().as_uri()}?mode=ro&immutable=1"
    with (
        suppress(sqlite3.Error, DamagedBlock, msgspec.DecodeError, *UNUSABLE_RUN),
        closing(sqlite3.connect(address, uri=True)) as db,
    ):
        entry = _find_entry(db, folder, key)
        if entry is not None and entry.offset < absorbed.get(entry.partition, 0):
            return change_time_of(entry)
    return None


def _find_entry(db: sqlite3.Connection, folder: Path, key: bytes) -> Entry | None:
    for _, entry, _ in EntryRows(db).find([key]):
        return entry
    blocks = EntryBlocks(db, folder)
    blocks.locator.open_runs()
    return next((entry for _, entry, _ in blocks.find([key], needs_records=False)), None)
