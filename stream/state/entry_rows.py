"""The entries of the local state that have a SQLite row each: recent ones, and those that no block can hold."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable, Iterator, Sequence

from tocsin.stream.formats.entries import Entry, decode_entry, encode_entry

SCHEMA = """
    CREATE TABLE IF NOT EXISTS entries (id BLOB PRIMARY KEY, entry BLOB NOT NULL, deleted_at REAL, digest INTEGER);
    CREATE INDEX IF NOT EXISTS deletions ON entries (deleted_at) WHERE deleted_at IS NOT NULL;
"""

IDS_AT_ONCE = 900
"""Older versions of SQLite allow 999 parameters in a statement."""

SCANNED_PER_ID = 4
"""Scanning this many rows takes about as long as looking one id up."""

Digests = dict[bytes, int | None]
"""What each id adds to the state's fingerprint; None if the index must not have the id."""


class EntryRows:
    """The table ``entries``. Storing an entry gives it the highest row number."""

    def __init__(self, db: sqlite3.Connection) -> None:
        self._db = db

    def last_number(self) -> int:
        """Return the highest row number, or 0. SQLite uses the numbers after it again."""
        return int(self._db.execute("SELECT max(rowid) FROM entries").fetchone()[0] or 0)

    def find(self, ids: Sequence[bytes]) -> Iterator[tuple[bytes, Entry, int | None]]:
        """Yield the entries and digests of those ids that have a row."""
        if len(ids) > IDS_AT_ONCE and self._has_fewer_than(SCANNED_PER_ID * len(ids)):
            present = {id_ for (id_,) in self._db.execute("SELECT id FROM entries")}
            ids = list(present.intersection(ids)) if present else []
        for start in range(0, len(ids), IDS_AT_ONCE):
            part = ids[start : start + IDS_AT_ONCE]
            query = f"SELECT id, entry, digest FROM entries WHERE id IN ({','.join('?' * len(part))})"
            yield from ((id_, decode_entry(entry), digest) for id_, entry, digest in self._db.execute(query, part))

    def digests(self, after: int, last: int) -> Iterator[Digests]:
        """Yield, in chunks, the digests of the rows with a number above ``after`` and up to ``last``."""
        query = f"SELECT rowid, id, digest FROM entries WHERE rowid > ? AND rowid <= ? ORDER BY 1 LIMIT {IDS_AT_ONCE}"
        while rows := self._db.execute(query, (after, last)).fetchall():
            yield {id_: digest for _, id_, digest in rows}
            after = rows[-1][0]

    def put(self, rows: Iterable[tuple[bytes, Entry, int | None]], now: float) -> None:
        """Insert or replace entries with their digests. Those that can expire do so counting from ``now``."""
        values = ((id_, encode_entry(entry), now if entry.can_expire else None, digest) for id_, entry, digest in rows)
        self._db.executemany("REPLACE INTO entries VALUES (?, ?, ?, ?)", values)

    def delete(self, ids: Iterable[bytes]) -> None:
        """Delete the rows of these ids."""
        self._db.executemany("DELETE FROM entries WHERE id = ?", ([id_] for id_ in ids))

    def clear(self) -> None:
        """Delete all rows."""
        self._db.execute("DELETE FROM entries")

    def deleted_before(self, time: float) -> list[bytes]:
        """Return a chunk of the ids whose entries can expire and were stored before ``time``."""
        query = f"SELECT id FROM entries WHERE deleted_at < ? LIMIT {IDS_AT_ONCE}"
        return [id_ for (id_,) in self._db.execute(query, [time])]

    def _has_fewer_than(self, count: int) -> bool:
        return self._db.execute("SELECT 1 FROM entries LIMIT 1 OFFSET ?", [count - 1]).fetchone() is None
