"""Keeps a job that leaves the bodies of events undecoded from starting with a subscription that reads them.

The indexer rejects new ones. The store remembers that it has none, so only the first start reads all entries.
"""

from __future__ import annotations

from collections.abc import Mapping

from tocsin.schemas.errors import TocsinError, ValidationError
from tocsin.stream.state.entry_reader import EntryReader, RecordGone, Unsupported
from tocsin.stream.state.resolver import Advance
from tocsin.stream.state.store import StateStore
from tocsin.stream.workers.entries import Entry, decode_entry
from tocsin.stream.workers.routing_rules import check_reads_no_body


def require_no_body_reader(store: StateStore, reader: EntryReader, advance: Advance) -> None:
    """Raise `TocsinError` if an accepted subscription reads the body. Call this inside a transaction of the store."""
    for chunk in () if store.status.reads_no_body else store.chunks():
        _check(store.get(list(chunk)), reader)
        advance(len(chunk))
    store.status.reads_no_body = True


def read_no_body(values: Mapping[bytes, bytes], reader: EntryReader) -> bool:
    """Return whether it is certain that none of these encoded entries reads the body."""
    try:
        _check({id_: decode_entry(value) for id_, value in values.items()}, reader)
    except (_ReadsBody, Unsupported):
        return False
    return True


class _ReadsBody(TocsinError):
    """An accepted subscription reads the body of events."""


def _check(entries: Mapping[bytes, Entry], reader: EntryReader) -> None:
    for key, entry in entries.items():
        try:
            if entry.is_live:
                check_reads_no_body(reader.read(key.decode(), entry))
        except RecordGone:
            continue
        except ValidationError as error:  # with another code, no instance can index it
            if error.code == "subscription.reads_body":
                raise _ReadsBody(
                    f"the accepted subscription {key.decode()!r:.80} would no longer match as written: {error}. Start "
                    f"the job with the earlier events.format, and replace or remove such subscriptions first"
                ) from error
