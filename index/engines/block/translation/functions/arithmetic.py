"""Compiles numeric functions into small postfix programs, and runs them for one event at a time.

Columns serve many events better, but each formula would need its own. With a constant of its own in each
subscription, as in ``price * 1.07 + shipping``, a formula has only a few candidates in a block.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import accumulate
from typing import NamedTuple

import numpy as np

from tocsin.index.contract.arrays import Bools, Float64s, Int32s, Int64s
from tocsin.index.engines.block.matching.chunks.term_lookup import read_content
from tocsin.index.engines.block.translation.entries.appending import DECLINED, DONE, NO_SPACE, append_number
from tocsin.index.engines.block.translation.entries.entry_table import find_entries
from tocsin.index.events import derived_numbers
from tocsin.index.events.derived_numbers import CODES, LAST_BINARY, WHOLE, apply_binary, apply_unary
from tocsin.index.events.encoding import DOUBLE, INTEGER
from tocsin.index.primitives.columns.exact_numbers import ExactNumbers
from tocsin.index.primitives.jit.kernel import bundle, inlined, kernel
from tocsin.schemas.semantics.logic.attribute_names import Derivation, fields_prefix, parse_derivation
from tocsin.schemas.values import Value

SOURCE, LOAD, CONSTANT = -1, -2, -3
"""The opcodes besides `CODES`. They push the value that is being derived, another attribute's value, or a number."""

MAX_DEPTH = 16

FOUND = 1
"""The status of a program that has a result."""

_MOD, _DIVIDE, _DOUBLE_RESULT = CODES["mod"], CODES["divide"], derived_numbers.DOUBLE
_NO_NUMBER, _SEVERAL_NUMBERS = -1, -2

Instruction = tuple[int, Value]
"""An opcode, and the attribute's name for `SOURCE` and `LOAD` or the number for `CONSTANT`."""


def compile_formula(derivation: Derivation) -> list[Instruction] | None:
    """Return the program of a derived attribute, or None unless it has only numeric functions of plain attributes."""
    program = _compile(derivation)
    return program if program and not any(name.startswith("\0") for name in inputs_of(program)) else None


def split_formula(name: str) -> list[Instruction] | None:
    """Return the program of an attribute's outer numeric functions, or None. Its inputs may be derived attributes."""
    return _compile(parse_derivation(name) or Derivation(name, ()))


def inputs_of(program: Iterable[Instruction]) -> Iterator[str]:
    """Yield the canonical names of the attributes that a program reads."""
    return (operand for _, operand in program if isinstance(operand, str))


def _compile(derivation: Derivation) -> list[Instruction] | None:
    if any(fields_prefix(base) is not None for base in derivation.bases()):
        return None
    program = list(_instructions(derivation))
    depth = max(accumulate(1 if opcode < 0 else -(opcode <= LAST_BINARY) for opcode, _ in program))
    return [(SOURCE, program[0][1]), *program[1:]] if depth <= MAX_DEPTH else None


def _instructions(derivation: Derivation) -> Iterator[Instruction]:
    base, steps = derivation
    inner = max((place + 1 for place, step in enumerate(steps) if step.function not in CODES), default=0)
    yield LOAD, Derivation(base, steps[:inner]).name
    for function, args, other in steps[inner:]:
        yield from ((CONSTANT, arg) for arg in args) if other is None else _instructions(other)
        yield CODES[function], 0


@bundle
class Formulas(NamedTuple):
    """Instructions. An operand is an attribute's ordinal, or a constant as in `ExactNumbers`."""

    opcode: Int32s
    is_whole: Bools
    operand: Int64s

    @classmethod
    def of(cls, instructions: list[Instruction], ordinal: dict[str, int]) -> Formulas:
        """Encode instructions, given the ordinals of attributes."""
        operands = ExactNumbers.of([ordinal[one] if isinstance(one, str) else one for _, one in instructions])
        opcode = np.array([opcode for opcode, _ in instructions], np.int32)
        return cls(opcode, operands.whole.copy(), operands.content.copy())


@bundle
class Stack(NamedTuple):
    """The operands of a running program. A number is an integer if it is whole, and otherwise a double."""

    is_whole: Bools
    integer: Int64s
    double: Float64s

    @classmethod
    def allocate(cls) -> Stack:
        """Allocate `MAX_DEPTH` places."""
        return cls(np.zeros(MAX_DEPTH, np.bool_), np.zeros(MAX_DEPTH, np.int64), np.zeros(MAX_DEPTH))


@kernel
def append_result(formulas, first, stop, attribute, block, event, source, stack, translated):  # type: ignore[no-untyped-def]
    """Run a program, append the result if any, and return a status."""
    status = run_formula(formulas, first, stop, block, translated.ordinal, translated.sort_order, event, source, stack)
    if status != FOUND:
        return status
    fits = append_number(attribute, np.int64(INTEGER if stack.is_whole[0] else DOUBLE), stack.integer[0], translated)
    return np.int64(DONE if fits else NO_SPACE)


@kernel
def run_formula(formulas, first, stop, block, ordinal, slots, event, source, stack):  # type: ignore[no-untyped-def]
    """Run a program on the term ``source`` of an event. Return `FOUND` with the result on the stack, or else a status.

    It declines a second operand with several values, numbers that are not finite, and results that may be inexact.
    """
    depth = 0
    for k in range(first, stop):
        opcode = formulas.opcode[k]
        if opcode == CONSTANT:
            is_whole, content = formulas.is_whole[k], formulas.operand[k]
        elif opcode < 0:
            term = source if opcode == SOURCE else _find_number(block, ordinal, slots, event, formulas.operand[k])
            if term == _SEVERAL_NUMBERS or (term >= 0 and block.key_offsets[term] == block.key_offsets[term + 1]):
                return np.int64(DECLINED)
            if term == _NO_NUMBER or not _is_number(block, term):
                return np.int64(DONE)
            start = block.key_offsets[term]
            is_whole, content = block.keys[start] == INTEGER, read_content(block.keys, start)
        else:
            depth -= 1
            whole, integer, double = stack.is_whole[depth], stack.integer[depth], stack.double[depth]
            if opcode > LAST_BINARY:
                kind, integer, double = apply_unary(opcode, whole, integer, double)
            elif (opcode == _MOD) | (opcode == _DIVIDE) and whole and integer == 0:
                return np.int64(DONE)
            else:
                depth -= 1
                left = stack.is_whole[depth], stack.integer[depth], stack.double[depth]
                kind, integer, double = apply_binary(opcode, left[0], left[1], left[2], whole, integer, double)
            if kind != WHOLE and kind != _DOUBLE_RESULT:
                return np.int64(DECLINED)
            is_whole, content = kind == WHOLE, integer if kind == WHOLE else np.float64(double).view(np.int64)
        stack.is_whole[depth], stack.integer[depth] = is_whole, content
        stack.double[depth] = np.int64(content).view(np.float64)
        if not (is_whole or np.isfinite(stack.double[depth])):
            return np.int64(DECLINED)
        depth += 1
    return np.int64(FOUND)


@inlined
def _is_number(block, term):  # type: ignore[no-untyped-def]
    """NaN has no key."""
    start = block.key_offsets[term]
    return start == block.key_offsets[term + 1] or (block.keys[start] == INTEGER) | (block.keys[start] == DOUBLE)


@inlined
def _find_number(block, ordinal, slots, event, attribute):  # type: ignore[no-untyped-def]
    """Return the term of an event's only number in an attribute, `_NO_NUMBER` or `_SEVERAL_NUMBERS`."""
    found = np.int64(_NO_NUMBER)
    first, stop = find_entries(block, ordinal, slots, event, attribute)
    for term in block.term[first:stop]:
        if _is_number(block, term):
            found = np.int64(term if found == _NO_NUMBER else _SEVERAL_NUMBERS)
    return found
