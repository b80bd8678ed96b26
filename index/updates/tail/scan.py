"""The kernel that lists the candidates of the tail: the pairs of an event and a subscription that may match.

Each subscription has a *requirement*, a branching program that accepts every event which it matches. All words are
float64, which holds the bounds of ranges as well as codes and offsets::

    requirement     start | instruction | instruction | ...
    instruction     opcode, next if true, next if false, number of operands, operands

``start`` and ``next`` are offsets in the requirement, or `ACCEPT` or `REJECT`. A *code* is a CRC-32 of an attribute's
name, continued over a part of a value. The kernel puts the codes of an event into a Bloom filter.

No instruction negates a test, so a collision can add a candidate but never lose one.
"""

from typing import NamedTuple
from zlib import crc32

import numpy as np

from tocsin.index.engines.block.matching.chunks.translated_block import TranslatedBlock
from tocsin.index.events.block_arrays import EVENTS, BlockArrays
from tocsin.index.events.encoding import DOUBLE, INTEGER
from tocsin.index.events.enum_numbers import has_numbers
from tocsin.index.primitives.columns.byte_access import load_word
from tocsin.index.primitives.jit.addresses import DONE
from tocsin.index.primitives.jit.annotations import Bool, Float64s, Int, Int32s, Int64s, UInt8s, UInt32s
from tocsin.index.primitives.jit.kernel import bundle, inlined, kernel
from tocsin.index.primitives.text.spans import KIND_BYTES
from tocsin.schemas.functions.enums import NUMBERS_MARK

ACCEPT, REJECT = -1, -2

ANY, ALL, BETWEEN, TALLY = range(4)
"""The opcodes.

* `ANY`, `ALL`: the event has any or all of the codes.
* `BETWEEN`: the attribute with a code may have a number from the second operand to the third.
* `TALLY`: add the operand to the requirement's sum, and test whether that has reached 1.
"""

OPCODE, IF_TRUE, IF_FALSE, COUNT, OPERANDS = range(5)
"""The words of an instruction."""

MAX_PREFIX = 61
"""The longest prefix of a value that can have a code. Bit n of an attribute's uses asks for the prefix of n bytes."""

GRAMS, GRAM_BYTES = 1 << (MAX_PREFIX + 1), 4
"""The use of an attribute that asks for a code for each substring of this length."""

CODE_MASK = 0xFFFFFFFF
"""The code of a whole value is inverted, so that it differs from that of a prefix."""

NAME_SLOTS = 1024
"""Attributes whose codes are equal modulo this share their uses and their numbers."""

CANDIDATES, TOO_COSTLY = 1, 2
"""The statuses of `scan_tail`."""

_MAX_CANDIDATES = 2048
"""The oracle would take longer for more than a build does."""

_SECONDS_PER_EVENT, _SECONDS_PER_STEP = 0.3e-6, 3e-9
"""The assumed time of a scan. A step is a byte of a value that is noted, or an operand."""

_BLOOM_BITS = 12
"""The Bloom filter has two to this power words. It is cleared for each event, so it must stay in the L1 cache."""

_MULTIPLIER = 0x5BD1E995
"""An odd number below 2**31, so that its product with a code fits into an int64."""

_CRC = np.array([crc32(bytes([byte]), CODE_MASK) ^ CODE_MASK for byte in range(256)], np.int64)

CHANGES, FOUND, _CLOCK = _STATE = range(3)
"""The indices of `ScanSpace.state`: the version to scan, the number of candidates, and that of all events so far."""

_EVENT, _LOW, _HIGH = range(3)
_MARK_BYTES = len(NUMBERS_MARK)


@bundle
class Requirements(NamedTuple):
    """The changes of a tail, which grow while they are scanned. A version is a number of changes.

    Attributes
    ----------
    words, start
        The requirement of each change, and (int64 [changes + 1]) its offset.
    replaced_by
        int64 [changes]: the next change of the same id, or a number beyond all versions.
    uses
        int64 [`NAME_SLOTS`]: what the requirements read of each attribute. Later versions may add bits.
    derived
        int64 [attributes]: the code of each attribute of the translated block, which is not read if there are none.
    seconds, max_seconds
        float64 [1]: the time that all versions have cost; and its limit.
    """

    words: Float64s
    start: Int64s
    replaced_by: Int64s
    uses: Int64s
    derived: Int64s
    seconds: Float64s
    max_seconds: float


@bundle
class ScanSpace(NamedTuple):
    """The scratch space of one searcher, and the result of a scan.

    Attributes
    ----------
    numbers
        float64 [`NAME_SLOTS`, 3]: the clock of the last event with a number, and its lowest and highest.
    candidates
        int32 [candidates, 2]: the event and the change, ascending.
    """

    bloom: UInt32s
    numbers: Float64s
    state: Int64s
    candidates: Int32s

    @classmethod
    def allocate(cls) -> ScanSpace:
        """Allocate the arrays."""
        bloom = np.empty(1 << _BLOOM_BITS, np.uint32)
        candidates = np.empty((_MAX_CANDIDATES, 2), np.int32)
        return cls(bloom, np.zeros((NAME_SLOTS, 3)), np.zeros(len(_STATE), np.int64), candidates)


@kernel
def scan_tail(tail: Requirements, block: BlockArrays, translated: TranslatedBlock, space: ScanSpace) -> Int:
    """List the candidates of a block. Without any, the step is done."""
    state = space.state
    state[FOUND] = 0
    for event in range(block.counts[EVENTS]):
        state[_CLOCK] += 1
        space.bloom[:] = 0
        steps = _note_plain(tail, block, event, space)
        if len(tail.derived):
            steps += _note_derived(tail, translated, event, space)
        for change in range(state[CHANGES]):
            is_accepted, operands = _run(tail.words[tail.start[change] :], space)
            steps += operands
            if is_accepted and tail.replaced_by[change] >= state[CHANGES]:
                if state[FOUND] == len(space.candidates):
                    return TOO_COSTLY
                space.candidates[state[FOUND], 0] = event
                space.candidates[state[FOUND], 1] = change
                state[FOUND] += 1
        tail.seconds[0] += _SECONDS_PER_EVENT + steps * _SECONDS_PER_STEP  # a race only delays the build
        if tail.seconds[0] > tail.max_seconds:
            return TOO_COSTLY
    return CANDIDATES if state[FOUND] else DONE


@inlined
def _note_plain(tail: Requirements, block: BlockArrays, event: Int, space: ScanSpace) -> Int:
    """Note the values of an event's own attributes, which are grouped by attribute. Return the steps."""
    attribute: Int = -1
    name: Int = 0
    steps: Int = 0
    for term in block.term[block.offsets[event] : block.offsets[event + 1]]:
        if block.term_attribute[term] != attribute:
            attribute = block.term_attribute[term]
            text = block.names[block.name_offsets[attribute] + KIND_BYTES : block.name_offsets[attribute + 1]]
            name = _code_of(text[_MARK_BYTES:] if has_numbers(block, attribute) else text)
            steps += len(text)
        steps += _note_value(tail, name, block.keys[block.key_offsets[term] : block.key_offsets[term + 1]], space)
    return steps


@inlined
def _note_derived(tail: Requirements, translated: TranslatedBlock, event: Int, space: ScanSpace) -> Int:
    """Note the values that the translation has derived from an event. Return the steps."""
    steps = np.int64(0)
    for term in translated.term[translated.offsets[event] : translated.offsets[event + 1]]:
        key = translated.keys[translated.key_offsets[term] : translated.key_offsets[term + 1]]
        steps += len(key)  # the translation has cost time, even if no requirement reads this
        if 0 <= translated.attribute[term] < len(tail.derived):
            steps += _note_value(tail, tail.derived[translated.attribute[term]], key, space)
    return steps


@kernel
def _note_value(tail: Requirements, name: Int, key: UInt8s, space: ScanSpace) -> Int:
    """Note the codes and the number of a value in its canonical bytes, if its attribute is used. Return the steps."""
    uses = tail.uses[name & NAME_SLOTS - 1]
    if not uses:
        return np.int64(0)
    _add(name, space.bloom)
    state = name ^ CODE_MASK
    for at in range(len(key)):
        state = _advance(state, key[at])
        if at < MAX_PREFIX and uses & (2 << at):
            _add(state ^ CODE_MASK, space.bloom)
    _add(state, space.bloom)
    for start in range(KIND_BYTES, len(key) - GRAM_BYTES + 1 if uses & GRAMS else 0):
        state = name ^ CODE_MASK
        for at in range(start, start + GRAM_BYTES):
            state = _advance(state, key[at])
        _add(state ^ CODE_MASK, space.bloom)
    if len(key) and (key[0] == INTEGER or key[0] == DOUBLE):
        _note_number(key, space.state[_CLOCK], space.numbers[name & NAME_SLOTS - 1])
    return np.int64(len(key))


@inlined
def _note_number(key: UInt8s, clock: Int, numbers: Float64s) -> None:
    bits = np.uint64(load_word(key, KIND_BYTES))
    number = np.float64(bits.view(np.int64)) if key[0] == INTEGER else bits.view(np.float64)
    is_first = numbers[_EVENT] != clock
    numbers[_EVENT] = clock
    numbers[_LOW] = number if is_first else min(numbers[_LOW], number)
    numbers[_HIGH] = number if is_first else max(numbers[_HIGH], number)


@inlined
def _run(words: Float64s, space: ScanSpace) -> tuple[Bool, Int]:
    """Return whether the requirement at the start of ``words`` accepts the noted event, and the operands it has met.

    An instruction leads only to earlier ones, so the loop ends.
    """
    at = np.int64(words[0])
    total = 0.0
    steps = 1
    while at >= 0:
        opcode = words[at + OPCODE]
        operands = words[at + OPERANDS : at + OPERANDS + np.int64(words[at + COUNT])]
        if opcode == BETWEEN:
            numbers = space.numbers[np.int64(operands[0]) & NAME_SLOTS - 1]
            overlaps = numbers[_HIGH] >= operands[1] and numbers[_LOW] <= operands[2]
            holds = overlaps and numbers[_EVENT] == space.state[_CLOCK]
        elif opcode == TALLY:
            total += operands[0]
            holds = total >= 1
        else:
            holds = _has_codes(operands, opcode == ANY, space.bloom)
        steps += len(operands)
        at = np.int64(words[at + (IF_TRUE if holds else IF_FALSE)])
    return at == ACCEPT, steps


@inlined
def _has_codes(codes: Float64s, is_any: Bool, bloom: UInt32s) -> Bool:
    for code in codes:
        word, bits = _locate(np.int64(code))
        if (bloom[word] & bits == bits) == is_any:
            return is_any
    return not is_any


@inlined
def _add(code: Int, bloom: UInt32s) -> None:
    word, bits = _locate(code)
    bloom[word] |= bits


@inlined
def _locate(code: Int) -> tuple[Int, np.uint32]:
    """Return the word of a code in the Bloom filter, and its three bits there."""
    mixed = (code * _MULTIPLIER >> 32) ^ code
    bits = 1 << (mixed & 31) | 1 << (mixed >> 5 & 31) | 1 << (mixed >> 10 & 31)
    return (mixed >> 15) & ((1 << _BLOOM_BITS) - 1), np.uint32(bits)


@inlined
def _code_of(text: UInt8s) -> Int:
    state = np.int64(CODE_MASK)
    for byte in text:
        state = _advance(state, byte)
    return state ^ CODE_MASK


@inlined
def _advance(state: Int, byte: np.uint8) -> np.int64:
    """Continue a CRC-32 as `zlib.crc32` does, whose state is its inverted result."""
    return np.int64(_CRC[(state ^ byte) & 255] ^ state >> 8)
