"""The rules of alert policies, over the arrays of `tocsin.index.alerts.layout`.

`tocsin.index.reference.alert_oracle` defines the results. A kernel stops when the state or the output is full, and
continues where it stopped when it is called again.
"""

from __future__ import annotations

from tocsin.index.alerts import layout as at
from tocsin.index.alerts.layout import BLOB_HEADER, NEVER, NONE
from tocsin.index.block.simd.prefetch import prefetch
from tocsin.index.jit.kernel import inlined, kernel

_AHEAD = 8
"""An entry is prefetched this many steps before its use, and its bucket twice as many."""


@kernel
def apply_steps(steps, start, tables):  # type: ignore[no-untyped-def]
    """Apply the steps from ``start`` on, and return the first one that is left."""
    counters = tables.counters
    for step in range(start, len(steps.slot)):
        slot, group = steps.slot[step], steps.group[step]
        if counters[at.ENTRIES] * at.ENTRY_BYTES + 8 * counters[at.WORDS] > counters[at.FULL_BYTES]:
            return step
        if counters[at.OUTPUTS] + 2 > len(tables.output):
            return step
        if step + 2 * _AHEAD < len(steps.slot):
            _prefetch_entries(steps, step, tables)
        if slot >= 0:
            _match(steps, group, slot, steps.score[step], tables)
        elif slot == at.OBSERVATION and not _end_runs(steps, group, tables):
            return step
    return len(steps.slot)


@kernel
def fire_timers(tables):  # type: ignore[no-untyped-def]
    """Report the silences whose deadline the clock has reached, by deadline and entry. Return whether that was all.

    A match does not touch the heap, so an item can be earlier than its entry's deadline. It is then moved.
    """
    entries, timers, counters = tables.entries, tables.timers, tables.counters
    while counters[at.TIMERS] and timers[0, 0] <= counters[at.CLOCK]:
        if counters[at.OUTPUTS] == len(tables.output):
            return False
        entry = timers[0, 1]
        slot = entries[entry, at.SLOT]
        deadline = entries[entry, at.NEWEST] + tables.rules[slot, at.SILENCE]
        if deadline > timers[0, 0]:
            _replace_first_timer(deadline, entry, tables)
            continue
        counters[at.TIMERS] -= 1
        _replace_first_timer(timers[counters[at.TIMERS], 0], timers[counters[at.TIMERS], 1], tables)
        entries[entry, at.FLAGS] = 0
        if tables.rules[slot, at.IS_LIVE] and deadline <= tables.rules[slot, at.NOT_AFTER]:
            _emit(NONE, slot, at.SILENT, entries[entry, at.SCORE], entries[entry, at.BLOB], tables)
            entries[entry, at.FLAGS] = at.AWAITS_RESOLVED if tables.rules[slot, at.RESOLVED] else 0
    return True


@kernel
def link_entries(tables):  # type: ignore[no-untyped-def]
    """Fill the empty hash tables and the heap from the entries."""
    entries = tables.entries
    tables.counters[at.TIMERS] = 0
    for entry in range(tables.counters[at.ENTRIES]):
        slot = entries[entry, at.SLOT]
        bucket = _bucket(slot, entries[entry, at.KEY_LOW], tables)
        entries[entry, at.NEXT], tables.buckets[bucket] = tables.buckets[bucket], entry
        if entries[entry, at.FLAGS] & at.OPEN:
            _link_run(entry, tables)
        if entries[entry, at.FLAGS] & at.ARMED:
            _push_timer(entries[entry, at.NEWEST] + tables.rules[slot, at.SILENCE], entry, tables)


@inlined
def _match(steps, group, slot, score, tables):  # type: ignore[no-untyped-def]
    rules, entries, time = tables.rules, tables.entries, steps.groups[group, at.TIME]
    entry = _find_or_add(slot, steps.groups[group, at.GROUP_KEY_LOW], steps.groups[group, at.GROUP_KEY_HIGH], tables)
    if rules[slot, at.SILENCE]:
        _break_silence(steps, group, entry, score, tables)
    elif _is_due(steps, group, entry, tables) and (
        not rules[slot, at.COOLDOWN] or time >= entries[entry, at.NOTIFIED] + rules[slot, at.COOLDOWN]
    ):
        entries[entry, at.NOTIFIED] = time
        entries[entry, at.FLAGS] |= at.HAS_NOTIFIED
        _empty_blob(entry, tables)
        _emit(group, slot, at.FIRING, score, NONE, tables)
    else:
        rules[slot, at.SUPPRESSED] += 1
    expires = max(time, tables.counters[at.NOW]) + rules[slot, at.LIFETIME]
    entries[entry, at.EXPIRES] = max(entries[entry, at.EXPIRES], expires)
    entries[entry, at.NEWEST] = max(entries[entry, at.NEWEST], time)
    entries[entry, at.TOUCHED] = steps.groups[group, at.EVENT]


@inlined
def _bucket(slot, key_low, tables):  # type: ignore[no-untyped-def]
    return (key_low ^ (slot * 0x9E3779B1)) & (len(tables.buckets) - 1)


@inlined
def _prefetch_entries(steps, step, tables):  # type: ignore[no-untyped-def]
    far, near = step + 2 * _AHEAD, step + _AHEAD
    bucket = _bucket(steps.slot[far], steps.groups[steps.group[far], at.GROUP_KEY_LOW], tables)
    prefetch(tables.buckets, bucket)  # type: ignore[no-untyped-call]
    entry = tables.buckets[_bucket(steps.slot[near], steps.groups[steps.group[near], at.GROUP_KEY_LOW], tables)]
    if entry != NONE:
        prefetch(tables.entries[entry], 0)  # type: ignore[no-untyped-call]
        prefetch(tables.entries[entry], at.BLOB)  # type: ignore[no-untyped-call]


@inlined
def _find_or_add(slot, low, high, tables):  # type: ignore[no-untyped-def]
    """Return the entry of a subscription and a key. One that has expired starts from nothing, like a new one."""
    entries, bucket = tables.entries, _bucket(slot, low, tables)
    entry = tables.buckets[bucket] + 0
    while entry != NONE and not (
        entries[entry, at.KEY_LOW] == low and entries[entry, at.KEY_HIGH] == high and entries[entry, at.SLOT] == slot
    ):
        entry = entries[entry, at.NEXT]
    if entry == NONE:
        entry = tables.counters[at.ENTRIES]
        tables.counters[at.ENTRIES] += 1
        tables.rules[slot, at.KEYS] += 1
        entries[entry, at.KEY_LOW], entries[entry, at.KEY_HIGH], entries[entry, at.SLOT] = low, high, slot
        entries[entry, at.NEXT], tables.buckets[bucket] = tables.buckets[bucket], entry
        entries[entry, at.NEXT_RUN] = NONE
    elif entries[entry, at.EXPIRES] > tables.counters[at.CLOCK] or entries[entry, at.FLAGS] & (
        at.OPEN | at.AWAITS_RESOLVED
    ):
        return entry
    entries[entry, at.FLAGS], entries[entry, at.STARTED], entries[entry, at.BLOB] = 0, 0, NONE
    entries[entry, at.NEWEST] = entries[entry, at.EXPIRES] = entries[entry, at.NOTIFIED] = NEVER
    return entry


@inlined
def _is_due(steps, group, entry, tables):  # type: ignore[no-untyped-def]
    rules, entries, time = tables.rules, tables.entries, steps.groups[group, at.TIME]
    slot = entries[entry, at.SLOT]
    if rules[slot, at.COUNT]:
        if rules[slot, at.IS_DISTINCT]:
            for word in range(steps.groups[group, at.DATA_START], steps.groups[group, at.DATA_STOP]):
                _add_to_window(steps.data[word], time, entry, tables)
        else:
            _add_to_window(steps.groups[group, at.EVENT], time, entry, tables)
        return _trim_window(entries[entry, at.BLOB], rules[slot, at.WITHIN], tables.arena) >= rules[slot, at.COUNT]
    if rules[slot, at.ON_CHANGE]:
        if not entries[entry, at.FLAGS] & at.OPEN:
            entries[entry, at.FLAGS], entries[entry, at.STARTED] = at.OPEN, time
            _link_run(entry, tables)
        is_old_enough = not rules[slot, at.FOR] or time - entries[entry, at.STARTED] >= rules[slot, at.FOR]
        return is_old_enough and not entries[entry, at.FLAGS] & at.HAS_NOTIFIED
    return True


@kernel
def _add_to_window(value, time, entry, tables):  # type: ignore[no-untyped-def]
    """Keep the newest time of the ``count`` newest values. Older values cannot decide whether a match is due."""
    arena, blob = tables.arena, tables.entries[entry, at.BLOB]
    most = 2 * tables.rules[tables.entries[entry, at.SLOT], at.COUNT]
    length, oldest = 0, 0
    if blob != NONE:
        length, oldest = arena[blob + 1], blob + BLOB_HEADER
        for pair in range(oldest, oldest + length, 2):
            if arena[pair] == value:
                arena[pair + 1] = max(arena[pair + 1], time)
                return
            if arena[pair + 1] < arena[oldest + 1]:
                oldest = pair
    if length == most:
        if time > arena[oldest + 1]:
            arena[oldest], arena[oldest + 1] = value, time
        return
    if blob == NONE or length == arena[blob]:
        larger = _allocate(min(most, max(4, 2 * length)), entry, tables)
        for word in range(BLOB_HEADER, BLOB_HEADER + length):
            arena[larger + word] = arena[blob + word]
        blob = larger
    arena[blob + BLOB_HEADER + length], arena[blob + BLOB_HEADER + length + 1] = value, time
    arena[blob + 1] = length + 2


@kernel
def _trim_window(blob, within, arena):  # type: ignore[no-untyped-def]
    """Drop the times at or before the newest one minus ``within``, and return how many remain."""
    if blob == NONE:
        return 0
    first, newest = blob + BLOB_HEADER, NEVER
    stop = first + arena[blob + 1]
    for pair in range(first, stop, 2):
        newest = max(newest, arena[pair + 1])
    kept = first
    for pair in range(first, stop, 2):
        if arena[pair + 1] > newest - within:
            arena[kept], arena[kept + 1] = arena[pair], arena[pair + 1]
            kept += 2
    arena[blob + 1] = kept - first
    return (kept - first) // 2


@kernel
def _break_silence(steps, group, entry, score, tables):  # type: ignore[no-untyped-def]
    """Report a silence that ends with this match, and remember the match for the next one."""
    entries, arena, time = tables.entries, tables.arena, steps.groups[group, at.TIME]
    slot, flags, blob = entries[entry, at.SLOT], entries[entry, at.FLAGS], entries[entry, at.BLOB]
    duration = tables.rules[slot, at.SILENCE]
    is_overdue = flags & at.ARMED != 0 and time >= entries[entry, at.NEWEST] + duration
    if is_overdue:
        _emit(group, slot, at.SILENT, entries[entry, at.SCORE], blob, tables)
    if tables.rules[slot, at.RESOLVED] and (is_overdue or flags & at.AWAITS_RESOLVED != 0):
        _emit(group, slot, at.ENDED, score, NONE, tables)
    if not flags & at.ARMED:
        _push_timer(max(entries[entry, at.NEWEST], time) + duration, entry, tables)
    start = steps.groups[group, at.DATA_START]
    length = steps.groups[group, at.DATA_STOP] - start
    if blob == NONE or is_overdue or length > arena[blob]:  # the output still refers to an overdue blob
        blob = _allocate(length, entry, tables)
    for word in range(length):
        arena[blob + BLOB_HEADER + word] = steps.data[start + word]
    arena[blob + 1] = length
    entries[entry, at.FLAGS], entries[entry, at.SCORE] = at.ARMED, score


@kernel
def _end_runs(steps, group, tables):  # type: ignore[no-untyped-def]
    """End the open runs of a key that its event did not match. Return False if the output is full."""
    entries, rules, groups = tables.entries, tables.rules, steps.groups
    low, high, timestamp = (
        groups[group, at.GROUP_KEY_LOW],
        groups[group, at.GROUP_KEY_HIGH],
        groups[group, at.TIMESTAMP],
    )
    bucket = low & (len(tables.runs) - 1)
    previous, entry = NONE, tables.runs[bucket] + 0
    while entry != NONE:
        slot, following = entries[entry, at.SLOT], entries[entry, at.NEXT_RUN]
        if (
            entries[entry, at.KEY_LOW] != low
            or entries[entry, at.KEY_HIGH] != high
            or entries[entry, at.TOUCHED] == groups[group, at.EVENT]
            or not _is_valid(slot, timestamp, rules)
        ):
            previous, entry = entry, following
            continue
        if entries[entry, at.FLAGS] & at.HAS_NOTIFIED and rules[slot, at.RESOLVED] and rules[slot, at.IS_LIVE]:
            if tables.counters[at.OUTPUTS] == len(tables.output):
                return False
            _emit(group, slot, at.ENDED, 0, NONE, tables)
        entries[entry, at.FLAGS] = 0
        if previous == NONE:
            tables.runs[bucket] = following
        else:
            entries[previous, at.NEXT_RUN] = following
        entry = following
    return True


@inlined
def _is_valid(slot, timestamp, rules):  # type: ignore[no-untyped-def]
    if timestamp == NEVER:  # an event without a time is outside every bound
        return rules[slot, at.NOT_BEFORE] == NEVER and rules[slot, at.NOT_AFTER] == -NEVER
    return rules[slot, at.NOT_BEFORE] <= timestamp <= rules[slot, at.NOT_AFTER]


@inlined
def _link_run(entry, tables):  # type: ignore[no-untyped-def]
    bucket = tables.entries[entry, at.KEY_LOW] & (len(tables.runs) - 1)
    tables.entries[entry, at.NEXT_RUN], tables.runs[bucket] = tables.runs[bucket], entry


@inlined
def _allocate(capacity, entry, tables):  # type: ignore[no-untyped-def]
    blob = tables.entries[entry, at.BLOB] = tables.counters[at.WORDS]
    tables.counters[at.WORDS] += BLOB_HEADER + capacity
    tables.arena[blob], tables.arena[blob + 1] = capacity, 0
    return blob


@inlined
def _empty_blob(entry, tables):  # type: ignore[no-untyped-def]
    if tables.entries[entry, at.BLOB] != NONE:
        tables.arena[tables.entries[entry, at.BLOB] + 1] = 0


@inlined
def _emit(group, slot, status, score, blob, tables):  # type: ignore[no-untyped-def]
    output, row = tables.output, tables.counters[at.OUTPUTS]
    output[row, at.OUT_GROUP], output[row, at.OUT_SLOT], output[row, at.OUT_STATUS] = group, slot, status
    output[row, at.OUT_SCORE], output[row, at.OUT_BLOB] = score, blob
    tables.counters[at.OUTPUTS] += 1
    tables.rules[slot, at.ALERTS] += 1


@inlined
def _precedes(deadline, entry, timers, place):  # type: ignore[no-untyped-def]
    return deadline < timers[place, 0] or (deadline == timers[place, 0] and entry < timers[place, 1])


@kernel
def _push_timer(deadline, entry, tables):  # type: ignore[no-untyped-def]
    timers, place = tables.timers, tables.counters[at.TIMERS]
    tables.counters[at.TIMERS] += 1
    while place and _precedes(deadline, entry, timers, (place - 1) // 2):
        parent = (place - 1) // 2
        timers[place, 0], timers[place, 1] = timers[parent, 0], timers[parent, 1]
        place = parent
    timers[place, 0], timers[place, 1] = deadline, entry


@kernel
def _replace_first_timer(deadline, entry, tables):  # type: ignore[no-untyped-def]
    timers, count = tables.timers, tables.counters[at.TIMERS]
    place, child = 0, 1
    while child < count:
        if child + 1 < count and _precedes(timers[child + 1, 0], timers[child + 1, 1], timers, child):
            child += 1
        if _precedes(deadline, entry, timers, child):
            break
        timers[place, 0], timers[place, 1] = timers[child, 0], timers[child, 1]
        place, child = child, 2 * child + 1
    timers[place, 0], timers[place, 1] = deadline, entry
