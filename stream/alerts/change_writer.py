"""Writes the changes of subscriptions with policies to the alert log."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

import msgspec

from tocsin.index.alerts.changes import Changes, ChangeTracker, PolicySegment
from tocsin.index.alerts.messages import Definition
from tocsin.stream.alerts.stage import TRANSACTION_BYTES, AlertStage
from tocsin.stream.commit import failpoints
from tocsin.stream.commit.output import TransactionalOutput
from tocsin.stream.encoding.alert_log import CHANGES_KEY, ChangeList
from tocsin.stream.workers.rows import Kind
from tocsin.stream.workers.transaction_parts import Row

CHANGES_AT_ONCE = 2_000


class ChangeWriter:
    """Compares index versions with the log. Create it once the stage has applied all changes of earlier runs.

    The log's subscriptions are those of the stage, plus the changes that it has not applied yet. The stage modifies
    no others, so they are read without a lock, and matching never waits for a stage that is behind.
    """

    def __init__(self, stage: AlertStage, output: TransactionalOutput) -> None:
        self._stage, self._output = stage, output
        self._tracker = ChangeTracker()
        self._number = stage.last_change
        self._unapplied: dict[bytes, tuple[int, Definition | None]] = {}

    def ids(self) -> Iterable[bytes]:
        """Return the ids in the log."""
        applied = set(self._stage.state.ids())  # in one step, because the stage may add and remove some
        return [id_ for id_ in applied | self._unapplied.keys() if self.get(id_) is not None]

    def get(self, id_: bytes) -> Definition | None:
        """Return the log's subscription with this id, or None."""
        return self._unapplied[id_][1] if id_ in self._unapplied else self._stage.state.get(id_)

    def write(self, segments: Sequence[PolicySegment]) -> None:
        """Commit what the log lacks of a version with these segments."""
        applied = self._stage.last_change
        self._unapplied = {id_: change for id_, change in self._unapplied.items() if change[0] > applied}
        pending, size = list[Row](), 0
        for changed, removed in _split(self._tracker.compare(segments, self)):
            self._number += 1
            self._unapplied |= dict.fromkeys(removed, (self._number, None))
            self._unapplied |= {new.id: (self._number, new) for new in changed}
            value = msgspec.msgpack.encode(ChangeList(self._number, changed, removed))
            pending.append((Kind.ALERT_LOG, CHANGES_KEY, value))
            if (size := size + len(value)) >= TRANSACTION_BYTES:
                self._output.commit_rows(pending)
                pending, size = [], 0
        if pending:
            self._output.commit_rows(pending)
            failpoints.reach("alerts.changed")


def _split(changes: Changes) -> Iterator[Changes]:
    """Yield the removals first, because a new policy can end an open round, which must send nothing for them."""
    for start in range(0, len(changes.removed), CHANGES_AT_ONCE):
        yield Changes([], changes.removed[start : start + CHANGES_AT_ONCE])
    for start in range(0, len(changes.changed), CHANGES_AT_ONCE):
        yield Changes(changes.changed[start : start + CHANGES_AT_ONCE], [])
