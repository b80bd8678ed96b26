"""The rules of alert policies, over the arrays of `tocsin.index.alerts.layout`.

`tocsin.schemas.semantics.reference.alert_oracle` defines the results. A kernel stops when the state or the output is
full, and continues where it stopped when it is called again. ``groups`` is a `tocsin.index.alerts.steps.Groups`.
"""

from __future__ import annotations

import numpy as np

from tocsin.index.alerts import columns as col
from tocsin.index.alerts import layout as at
from tocsin.index.alerts.layout import NEVER, NONE, Tables
from tocsin.index.alerts.references import has_changed
from tocsin.index.alerts.steady_runs import MIN_MEMBERS, continue_runs, skip_closed_runs
from tocsin.index.alerts.steps import GROUP, SCORE, SLOT, Groups
from tocsin.index.alerts.storage import (
    bucket_of,
    deadline_of,
    emit,
    empty_blob,
    find_entry,
    find_or_add,
    has_current_rules,
    has_expired,
    is_blob_empty,
    link_run,
    note_match,
    push_timer,
    replace_first_timer,
    store_text,
)
from tocsin.index.alerts.sums import add_to_sum, exceeds_limit, report_total
from tocsin.index.alerts.value_texts import read_word
from tocsin.index.alerts.windows import add_to_window, newest_time, trim_window
from tocsin.index.engines.block.simd.prefetch import prefetch
from tocsin.index.primitives.jit.annotations import Bool, Int, Int64s
from tocsin.index.primitives.jit.kernel import inlined, kernel

_AHEAD = 8
"""An entry is prefetched this many steps before its use, and its bucket twice as many."""

_SPREAD = 0x2545F4914F6CDD1D


@kernel
def apply_steps(groups: Groups, steps: Int64s, start: Int, tables: Tables) -> Int:
    """Apply the steps from ``start`` on, and return the first one that is left."""
    counters, done = tables.counters, start
    for step in range(start, len(steps)):
        if step < done:
            continue
        slot, group = steps[step, SLOT], steps[step, GROUP]
        if counters[at.ENTRIES] * at.ENTRY_BYTES + 8 * counters[at.WORDS] > counters[at.FULL_BYTES]:
            return step
        if counters[at.OUTPUTS] + 2 > len(tables.output):
            return step
        role = groups.columns[col.ROLE, group]
        done = _skip_steady_runs(groups, steps, step, tables)
        if step < done:
            continue
        if step + 2 * _AHEAD < len(steps):
            _prefetch_entries(groups, steps, step, tables)
        if role == col.OBSERVED:
            if not _end_unmatched_runs(groups, group, tables):
                return step
        elif slot != NONE and groups.events[col.LOGGED, groups.owner[group]] >= tables.rules[slot, at.SINCE]:
            _apply_member(groups, group, role, slot, steps[step, SCORE], tables)
    return len(steps)


@kernel
def fire_timers(tables: Tables) -> Bool:
    """Report the silences whose deadline the clock has reached, by deadline and entry. Return whether that was all.

    A match does not touch the heap, so an item can be earlier than its entry's deadline. It is then moved.
    """
    entries, timers, counters, rules = tables.entries, tables.timers, tables.counters, tables.rules
    while counters[at.TIMERS] and timers[0, 0] <= counters[at.CLOCK]:
        if counters[at.OUTPUTS] == len(tables.output):
            return False
        entry = timers[0, 1]
        slot, deadline = entries[entry, at.SLOT], deadline_of(entry, tables)
        if deadline > timers[0, 0]:
            replace_first_timer(deadline, entry, tables)
            continue
        counters[at.TIMERS] -= 1
        replace_first_timer(timers[counters[at.TIMERS], 0], timers[counters[at.TIMERS], 1], tables)
        entries[entry, at.FLAGS] &= ~at.ARMED
        entries[entry, at.DEADLINE] = deadline
        expires = deadline - rules[slot, at.SILENCE] + rules[slot, at.LIFETIME]
        entries[entry, at.EXPIRES] = max(entries[entry, at.EXPIRES], expires)
        if rules[slot, at.IS_LIVE] and deadline <= rules[slot, at.NOT_AFTER]:
            _report_silence(NONE, entry, tables)
    return True


@inlined
def _skip_steady_runs(groups: Groups, steps: Int64s, step: Int, tables: Tables) -> Int:
    slot, group = steps[step, SLOT], steps[step, GROUP]
    if groups.columns[col.SIZE, group] < MIN_MEMBERS or slot == NONE or tables.rules[slot, at.KIND] != at.FOLLOWS_RUNS:
        return step
    if groups.columns[col.ROLE, group] == col.MATCHED:
        return continue_runs(groups, steps, step, tables)
    return skip_closed_runs(groups, steps, step, tables) if groups.columns[col.ROLE, group] == col.UNTIL else step


@inlined
def _prefetch_entries(groups: Groups, steps: Int64s, step: Int, tables: Tables) -> None:
    far, near = step + 2 * _AHEAD, step + _AHEAD
    bucket = bucket_of(steps[far, SLOT], groups.digests[groups.columns[col.KEY, steps[far, GROUP]], 0], tables.buckets)
    prefetch(tables.buckets, bucket)
    bucket = bucket_of(
        steps[near, SLOT], groups.digests[groups.columns[col.KEY, steps[near, GROUP]], 0], tables.buckets
    )
    if tables.buckets[bucket] != NONE:
        prefetch(tables.entries[tables.buckets[bucket]], 0)
        prefetch(tables.entries[tables.buckets[bucket]], at.BLOB)


@inlined
def _apply_member(groups: Groups, group: Int, role: Int, slot: Int, score: Int, tables: Tables) -> None:
    key = groups.columns[col.KEY, group]
    low, high = groups.digests[key, 0], groups.digests[key, 1]
    if role == col.UNTIL:
        entry = find_entry(slot, low, high, tables.buckets, tables.entries)
        if entry != NONE and _is_unmatched_run(groups, group, entry, tables):
            _end_run(groups, group, entry, tables)
    elif role == col.MATCHED:
        _match(groups, group, find_or_add(slot, low, high, tables), score, tables)
    elif role == col.EXPECTED:
        _expect(groups, group, find_or_add(slot, low, high, tables), tables)
    elif role == col.INCOMPLETE:
        tables.rules[slot, at.IGNORED] += 1
        tables.counters[at.ALL_IGNORED] += 1
        tables.counters[at.IGNORED_SLOT] = slot


@inlined
def _match(groups: Groups, group: Int, entry: Int, score: Int, tables: Tables) -> None:
    rules, entries, event = tables.rules, tables.entries, groups.owner[group]
    slot, time = entries[entry, at.SLOT], groups.events[col.TIME, event]
    entries[entry, at.TOUCHED] = groups.sequence[event]
    kind = rules[slot, at.KIND]
    if kind in (at.FOLLOWS_RUNS, at.COMPARES_VALUES):
        if _is_late(time, entry, tables):
            return
    elif (kind == at.ADDS_AMOUNTS or rules[slot, at.KEEPS_WINDOW]) and _precedes_window(time, entry, tables):
        return
    if kind != at.AWAITS_SILENCE:
        note_match(groups.events[col.LOGGED, event], entry, tables.places)
    if kind == at.AWAITS_SILENCE:
        _break_silence(groups, group, entry, score, tables)
    elif _is_due(groups, group, entry, time, tables) and (
        not rules[slot, at.COOLDOWN] or time >= entries[entry, at.NOTIFIED] + rules[slot, at.COOLDOWN]
    ):
        _notify(groups, group, entry, score, tables)
    else:
        rules[slot, at.SUPPRESSED] += 1
        tables.counters[at.ALL_SUPPRESSED] += 1
    _touch(time, entry, tables)


@inlined
def _is_due(groups: Groups, group: Int, entry: Int, time: Int, tables: Tables) -> Bool:
    rules, entries = tables.rules, tables.entries
    slot = entries[entry, at.SLOT]
    kind = rules[slot, at.KIND]
    if kind == at.FOLLOWS_RUNS:
        if not entries[entry, at.FLAGS] & at.OPEN or entries[entry, at.BLOB] == NONE:
            _open_run(groups, group, entry, tables)
        if entries[entry, at.FLAGS] & at.HAS_NOTIFIED:
            return rules[slot, at.REPEAT] != 0 and time >= entries[entry, at.NOTIFIED] + rules[slot, at.REPEAT]
        return not rules[slot, at.FOR] or time - entries[entry, at.STARTED] >= rules[slot, at.FOR]
    if kind == at.EACH_MATCH:
        return True
    if kind == at.COMPARES_VALUES:
        return has_changed(groups, group, entry, tables)
    if kind == at.ADDS_AMOUNTS:
        add_to_sum(groups.data, groups.data_offsets[group], time, entry, tables)
        return exceeds_limit(entry, tables)
    if kind == at.COUNTS_MATCHES:
        add_to_window(groups.sequence[groups.owner[group]], time, entry, tables)
    else:
        for start in range(groups.data_offsets[group], groups.data_offsets[group + 1], 8):
            add_to_window(read_word(groups.data, start), time, entry, tables)
    return trim_window(entries[entry, at.BLOB], rules[slot, at.WITHIN], tables.arena) >= rules[slot, at.COUNT]


@kernel
def _notify(groups: Groups, group: Int, entry: Int, score: Int, tables: Tables) -> None:
    entries = tables.entries
    kind = tables.rules[entries[entry, at.SLOT], at.KIND]
    entries[entry, at.NOTIFIED] = groups.events[col.TIME, groups.owner[group]]
    entries[entry, at.FLAGS] |= at.HAS_NOTIFIED
    emit(group, entry, at.FIRING, score, entries[entry, at.BLOB] if kind == at.COMPARES_VALUES else NONE, tables)
    if kind == at.ADDS_AMOUNTS:
        report_total(entry, tables)
    if kind == at.COMPARES_VALUES:
        store_text(groups.data, groups.data_offsets, group, True, entry, tables)
    elif kind != at.FOLLOWS_RUNS and not tables.rules[entries[entry, at.SLOT], at.KEEPS_WINDOW]:
        empty_blob(entry, tables)


@inlined
def _is_late(time: Int, entry: Int, tables: Tables) -> Bool:
    """Return whether an event is late, and count it if so."""
    newest = tables.entries[entry, at.NEWEST]
    if time >= newest - tables.counters[at.GRACE] or not has_current_rules(tables):
        return False
    _count_late(newest, tables.entries[entry, at.SLOT], tables)
    return True


@inlined
def _precedes_window(time: Int, entry: Int, tables: Tables) -> Bool:
    """Return whether an event is too old for its key's window, and count it as late if so."""
    newest, slot = newest_time(entry, tables), tables.entries[entry, at.SLOT]
    if time > newest - tables.rules[slot, at.WITHIN]:
        return False
    _count_late(newest, slot, tables)
    return True


@inlined
def _count_late(newest: Int, slot: Int, tables: Tables) -> None:
    tables.rules[slot, at.LATE] += 1
    tables.counters[at.ALL_LATE] += 1
    tables.counters[at.LATE_SLOT], tables.counters[at.LATE_BEFORE] = slot, newest


@inlined
def _touch(time: Int, entry: Int, tables: Tables) -> None:
    entries = tables.entries
    expires = max(time, tables.counters[at.NOW]) + tables.rules[entries[entry, at.SLOT], at.LIFETIME]
    entries[entry, at.EXPIRES] = max(entries[entry, at.EXPIRES], expires)
    entries[entry, at.NEWEST] = max(entries[entry, at.NEWEST], time)


@inlined
def _begin_incident(time: Int, position: Int, entry: Int, tables: Tables) -> None:
    """Derive an id from the subscription, the key and the beginning. It is odd, so 0 can stand for none."""
    mixed = tables.rules[tables.entries[entry, at.SLOT], at.ID_HASH] ^ tables.entries[entry, at.KEY_HIGH]
    for part in (time, position):
        mixed = (mixed ^ part) * _SPREAD
        mixed ^= mixed >> 29
    tables.entries[entry, at.INCIDENT] = mixed | 1


@kernel
def _open_run(groups: Groups, group: Int, entry: Int, tables: Tables) -> None:
    """Open a run unless it is open, and store its key. Release 0.2.0 stored none."""
    entries, event = tables.entries, groups.owner[group]
    if not entries[entry, at.FLAGS] & at.OPEN:
        time, offset = groups.events[col.TIME, event], groups.events[col.OFFSET, event]
        entries[entry, at.FLAGS] = entries[entry, at.FLAGS] & at.IS_LINKED | at.OPEN
        entries[entry, at.STARTED] = time
        _begin_incident(time, offset if offset >= 0 else groups.sequence[event], entry, tables)
        link_run(entry, tables)
    if has_current_rules(tables):
        store_text(groups.keys, groups.key_offsets, groups.columns[col.KEY, group], False, entry, tables)


@inlined
def _is_unmatched_run(groups: Groups, group: Int, entry: Int, tables: Tables) -> Bool:
    """Return whether an entry has an open run that the event did not match."""
    return (
        tables.entries[entry, at.TOUCHED] != groups.sequence[groups.owner[group]]
        and tables.entries[entry, at.FLAGS] & at.OPEN != 0
        and not has_expired(entry, tables)
    )


@kernel
def _end_run(groups: Groups, group: Int, entry: Int, tables: Tables) -> Bool:
    """End an open run unless the event is late, and return whether it has ended."""
    entries, rules, time = tables.entries, tables.rules, groups.events[col.TIME, groups.owner[group]]
    if _is_late(time, entry, tables):
        return False
    if entries[entry, at.FLAGS] & at.HAS_NOTIFIED and rules[entries[entry, at.SLOT], at.RESOLVED]:
        emit(group, entry, at.ENDED, 0, NONE, tables)
    if rules[entries[entry, at.SLOT], at.COMPARED] & ~groups.events[col.PRESENT, groups.owner[group]]:
        rules[entries[entry, at.SLOT], at.UNRELATED] += 1
        tables.counters[at.ALL_UNRELATED] += 1
        tables.counters[at.UNRELATED_SLOT] = entries[entry, at.SLOT]
    entries[entry, at.FLAGS] &= at.IS_LINKED
    empty_blob(entry, tables)
    if has_current_rules(tables):
        _touch(time, entry, tables)
    return True


@kernel
def _end_unmatched_runs(groups: Groups, group: Int, tables: Tables) -> Bool:
    """End the runs of a key that its event did not match, and unlink closed ones. Return False if the output is full.

    The call is then repeated, so a run for which the event is late is marked as touched, and counts it only once.
    """
    entries, key, event = tables.entries, groups.columns[col.KEY, group], groups.owner[group]
    low, high, sequence = groups.digests[key, 0], groups.digests[key, 1], groups.sequence[event]
    bucket = low & (len(tables.runs) - 1)
    previous, entry = NONE, tables.runs[bucket] + 0
    while entry != NONE:
        slot, following = entries[entry, at.SLOT], entries[entry, at.NEXT_RUN]
        if entries[entry, at.TOUCHED] == sequence and entries[entry, at.FLAGS] & at.OPEN:  # the usual case
            previous, entry = entry, following
            continue
        if (
            _is_unmatched_run(groups, group, entry, tables)
            and entries[entry, at.KEY_LOW] == low
            and entries[entry, at.KEY_HIGH] == high
            and _observes(groups.events, event, slot, tables.rules)
        ):
            if tables.counters[at.OUTPUTS] == len(tables.output):
                return False
            if not _end_run(groups, group, entry, tables):
                entries[entry, at.TOUCHED] = sequence
        if entries[entry, at.FLAGS] & at.OPEN:
            previous = entry
        else:
            entries[entry, at.FLAGS] &= ~at.IS_LINKED
            if previous == NONE:
                tables.runs[bucket] = following
            else:
                entries[previous, at.NEXT_RUN] = following
        entry = following
    return True


@inlined
def _observes(events: Int64s, event: Int, slot: Int, rules: Int64s) -> Bool:
    """Return whether any event of a key can end a subscription's run, and this one was matched against it."""
    if rules[slot, at.HAS_UNTIL] or events[col.LOGGED, event] < rules[slot, at.SINCE]:
        return False
    shards, timestamp = events[col.SHARDS, event], events[col.TIMESTAMP, event]
    if shards > 1 and np.uint64(rules[slot, at.ID_HASH]) % np.uint64(shards) != np.uint64(events[col.SHARD, event]):
        return False
    if timestamp == NEVER:  # an event without a time is outside every bound
        return rules[slot, at.NOT_BEFORE] == NEVER and rules[slot, at.NOT_AFTER] == -NEVER
    return rules[slot, at.NOT_BEFORE] <= timestamp <= rules[slot, at.NOT_AFTER]


@kernel
def _break_silence(groups: Groups, group: Int, entry: Int, score: Int, tables: Tables) -> None:
    """Report a silence that ends with this match, and remember the match for the next one."""
    entries, time = tables.entries, groups.events[col.TIME, groups.owner[group]]
    slot, flags = entries[entry, at.SLOT], entries[entry, at.FLAGS]
    deadline = time + tables.rules[slot, at.SILENCE]
    if flags & at.IS_SILENT and deadline <= tables.counters[at.CLOCK] and has_current_rules(tables):
        _count_late(tables.counters[at.CLOCK], slot, tables)
        if is_blob_empty(entry, tables):  # release 0.2.0 dropped the key of a silence
            store_text(groups.data, groups.data_offsets, group, False, entry, tables)
        return
    is_overdue = flags & at.ARMED != 0 and time >= deadline_of(entry, tables)
    if is_overdue:
        entries[entry, at.DEADLINE] = deadline_of(entry, tables)
        _report_silence(group, entry, tables)
    note_match(groups.events[col.LOGGED, groups.owner[group]], entry, tables.places)
    if entries[entry, at.FLAGS] & at.AWAITS_RESOLVED:
        emit(group, entry, at.ENDED, score, NONE, tables)
    store_text(groups.data, groups.data_offsets, group, is_overdue, entry, tables)
    entries[entry, at.SCORE] = score
    _arm(deadline, entry, tables)


@kernel
def _expect(groups: Groups, group: Int, entry: Int, tables: Tables) -> None:
    """Start the wait for a key, unless it is expected or silent already."""
    entries = tables.entries
    if not entries[entry, at.FLAGS] & (at.IS_EXPECTED | at.IS_SILENT):
        if not entries[entry, at.FLAGS] & at.ARMED:
            store_text(groups.data, groups.data_offsets, group, False, entry, tables)
            entries[entry, at.SCORE] = 0
        duration = tables.rules[entries[entry, at.SLOT], at.SILENCE]
        _arm(groups.events[col.TIME, groups.owner[group]] + duration, entry, tables)
    entries[entry, at.FLAGS] |= at.IS_EXPECTED
    entries[entry, at.TOUCHED] = groups.sequence[groups.owner[group]]


@inlined
def _arm(deadline: Int, entry: Int, tables: Tables) -> None:
    entries = tables.entries
    entries[entry, at.DEADLINE] = max(entries[entry, at.DEADLINE], deadline)
    if not entries[entry, at.FLAGS] & at.ARMED:
        push_timer(deadline_of(entry, tables), entry, tables)
    entries[entry, at.FLAGS] = entries[entry, at.FLAGS] & at.IS_EXPECTED | at.ARMED


@kernel
def _report_silence(group: Int, entry: Int, tables: Tables) -> None:
    entries = tables.entries
    _begin_incident(entries[entry, at.DEADLINE], np.int64(0), entry, tables)
    emit(group, entry, at.SILENT, entries[entry, at.SCORE], entries[entry, at.BLOB], tables)
    duration = tables.rules[entries[entry, at.SLOT], at.SILENCE]
    tables.output[tables.counters[at.OUTPUTS] - 1, at.OUT_WAIT_START] = entries[entry, at.DEADLINE] - duration
    is_reported = tables.rules[entries[entry, at.SLOT], at.RESOLVED] != 0
    entries[entry, at.FLAGS] |= at.IS_SILENT | at.AWAITS_RESOLVED if is_reported else at.IS_SILENT
