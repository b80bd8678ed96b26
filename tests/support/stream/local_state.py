"""Makes the local state pack a handful of entries, and rewrites it as earlier releases stored it."""

import json
import sqlite3
from contextlib import closing

import msgspec

from tocsin.stream.records.entries import encode_entry
from tocsin.stream.state import block_format, block_locator, id_order, store
from tocsin.stream.state.store import FILE, StateStore

SCHEMA_0_3_0 = """
    CREATE TABLE entries (id BLOB PRIMARY KEY, entry BLOB NOT NULL, deleted_at REAL);
    CREATE INDEX deletions ON entries (deleted_at) WHERE deleted_at IS NOT NULL;
    CREATE TABLE status (id INTEGER PRIMARY KEY, status BLOB NOT NULL);
"""
"""All releases from the first with a state up to 0.3.0 have these tables."""


def pack_eagerly(monkeypatch, least=1):
    """Give a few entries the blocks, runs and merges that otherwise take millions."""
    monkeypatch.setattr(store, "PACKED_AT_ONCE", least)
    monkeypatch.setattr(store, "UNPACKED_ROWS", 2 * least)
    monkeypatch.setattr(block_format, "BLOCK_ENTRIES", 4)
    monkeypatch.setattr(block_locator, "RUN_BLOCKS", 6)
    monkeypatch.setattr(block_locator, "UNWRITTEN_HASHES", 10)
    monkeypatch.setattr(id_order, "SORTED_AT_ONCE", 5)


def downgrade(folder):
    """Replace the local state by the file that release 0.3.0 has for the same entries."""
    with closing(StateStore(folder)) as present:
        entries, status = (
            present.get([id_ for ids in present.ids() for id_ in ids]),
            msgspec.to_builtins(present.status),
        )
    status = {name: status[name] for name in ("topic", "restored", "position", "reconciled")}
    status["position"] = {name: status["position"][name] for name in ("source", "offsets", "partial")}
    (folder / FILE).unlink()
    with closing(sqlite3.connect(folder / FILE)) as db, db:
        db.executescript(SCHEMA_0_3_0)
        db.execute("INSERT INTO status VALUES (0, ?)", [json.dumps(status).encode()])
        for id_, entry in entries.items():
            value = encode_entry(msgspec.structs.replace(entry, digest=0))
            db.execute("INSERT INTO entries VALUES (?, ?, ?)", (id_, value, 2e9 if entry.can_expire else None))
