"""The arrays of the alert state. Snapshots store `Tables.rules`, `entries`, `arena` and `counters` as they are.

::

    rules      int64 [slots, RULE_COLUMNS]      a subscription's policy, validity period and statistics
    entries    int64 [capacity, ENTRY_COLUMNS]  the state of one (subscription, key) pair
    arena      int64 [words]                    blobs: capacity, length, then the data, all in words
    buckets    int32 [2**k]                     the first entry of a chain through NEXT, by subscription and key
    runs       int32 [2**k]                     the first open run of a chain through NEXT_RUN, by key alone
    timers     int64 [capacity, 2]              a binary heap of (deadline, entry), with one item per ARMED entry

A key is stored as its 128-bit BLAKE2b digest, so an entry's size does not depend on it. The blob of a ``count`` policy
is its window, as (value digest, time) pairs. That of a ``silence`` policy describes the last match. Entries and blobs
are only appended; `tocsin.index.alerts.compaction` removes them.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from tocsin.index.jit.kernel import bundle

Int64s = npt.NDArray[np.int64]

NONE = -1
"""The end of a chain, or no blob."""

NEVER = -(2**62)
"""A time before all others. Adding any duration to it gives such a time too."""

RULE_COLUMNS = 16
IS_LIVE, COOLDOWN, COUNT, WITHIN, ON_CHANGE, FOR, SILENCE, RESOLVED = range(8)
LIFETIME, NOT_BEFORE, NOT_AFTER, KEYS, ALERTS, SUPPRESSED, EVICTED, IS_DISTINCT = range(8, RULE_COLUMNS)

ENTRY_COLUMNS = 12
KEY_LOW, KEY_HIGH, SLOT, NEXT, NEXT_RUN, FLAGS, NEWEST, EXPIRES, NOTIFIED, STARTED, TOUCHED, BLOB = range(ENTRY_COLUMNS)
"""``TOUCHED`` is the sequence number of the last matching event."""

SCORE = STARTED
"""A ``silence`` policy has no runs, and keeps the score of its last match instead."""

OPEN, HAS_NOTIFIED, ARMED, AWAITS_RESOLVED = 1, 2, 4, 8
"""The flags: a run is open; it has notified; a deadline is pending; the key is silent."""

ENTRY_BYTES = 128
"""What an entry counts towards the memory limit: its row, and its share of the hash tables and timers."""

BLOB_HEADER = 2

COUNTERS = 10
ENTRIES, WORDS, TIMERS, EVENTS, CLOCK, NOW, FULL_BYTES, LIMIT_BYTES, NEXT_COMPACTION, OUTPUTS = range(COUNTERS)
"""The used lengths of three arrays; the events so far; the clock and the time of processing; the size at which the
state is compacted, and its limit; the clock at which it is compacted; and the used length of the output."""

GROUP_COLUMNS = 7
GROUP_KEY_LOW, GROUP_KEY_HIGH, EVENT, TIME, TIMESTAMP, DATA_START, DATA_STOP = range(GROUP_COLUMNS)

OBSERVATION, UNKNOWN = -1, -2
"""The slot of a step that is no match, and of a match whose subscription is not known."""

OUTPUT_COLUMNS = 5
OUT_GROUP, OUT_SLOT, OUT_STATUS, OUT_SCORE, OUT_BLOB = range(OUTPUT_COLUMNS)

FIRING, SILENT, ENDED = range(3)


@bundle
class Tables(NamedTuple):
    """The arrays of the state, and int64 [rows, OUTPUT_COLUMNS] ``output`` for the alerts of one kernel call."""

    rules: Int64s
    entries: Int64s
    arena: Int64s
    counters: Int64s
    buckets: npt.NDArray[np.int32]
    runs: npt.NDArray[np.int32]
    timers: Int64s
    output: Int64s


@bundle
class Steps(NamedTuple):
    """The matches and observations of some events, in order. An event's observations follow its matches.

    Attributes
    ----------
    slot, score, group
        int64 [steps].
    groups
        int64 [groups, GROUP_COLUMNS]. ``EVENT`` is a sequence number, and ``TIMESTAMP`` is `NEVER` if there is none.
    data
        int64 [words], the groups' value digests, or their blobs for ``silence``.
    """

    slot: Int64s
    score: Int64s
    group: Int64s
    groups: Int64s
    data: Int64s
