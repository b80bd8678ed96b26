"""The attributes that the Avro scanner adds to a record's own: the names of types, and the numbers of enums."""

from tocsin.index.events import block_arrays as nodes
from tocsin.index.events.decoding.avro_program import FIRST, FULL_NAME, KIND, RECORD, AvroProgram
from tocsin.index.events.decoding.avro_readers import read_long
from tocsin.index.events.decoding.json_values import MAX_VALUE_BYTES
from tocsin.index.events.decoding.scan_state import (
    DOT,
    IRREGULAR,
    Scan,
    add_entry,
    has_room,
    key_start,
    write_boolean,
    write_integer,
)
from tocsin.index.events.encoding import TEXT, VALUE
from tocsin.index.events.name_table import ABSENT, FULL, find_name
from tocsin.index.primitives.columns.byte_access import copy_bytes, store_word, word_of
from tocsin.index.primitives.jit.annotations import Int
from tocsin.index.primitives.jit.kernel import kernel
from tocsin.schemas.functions import record_types
from tocsin.schemas.functions.enums import NUMBERS_MARK

TYPE_WORD, TYPE_BYTES = word_of(record_types.TYPE.encode()), len(record_types.TYPE)
_TYPED_WORD, _TYPED_BYTES = word_of(record_types.TYPED.encode()), len(record_types.TYPED)
_MARK_WORD = word_of(NUMBERS_MARK.encode())
_MARK_BYTES = len(NUMBERS_MARK)


@kernel
def mark_typed(scan: Scan) -> Int:
    """Add the attribute that tells ``*`` to omit type names, if the name table takes it. Return 0 or `FULL`."""
    store_word(scan.path, 0, _TYPED_WORD)
    name = find_name(scan.names, scan.path, 0, _TYPED_BYTES)
    if name == FULL or not has_room(scan, 1, 2):
        return FULL
    if name != ABSENT:
        add_entry(scan, name, VALUE, 1.0, write_boolean(scan.keys, key_start(scan), True))
    return 0


@kernel
def add_type(program: AvroProgram, scan: Scan, type_: Int, length: Int, depth: Int) -> Int:
    """Add the name of a type, if it has one, below ``scan.path[:length]``. Return 0, `IRREGULAR` or `FULL`."""
    text = program.types[type_, FULL_NAME]
    if text < 0:
        return 0
    if length + 1 + TYPE_BYTES > scan.max_name_bytes:
        return IRREGULAR
    if length >= 0:
        scan.path[length] = DOT
    store_word(scan.path, length + 1, TYPE_WORD)
    name = find_name(scan.names, scan.path, 0, length + 1 + TYPE_BYTES)
    if name < 0:
        return 0 if name == ABSENT else name
    start, count = program.offsets[text], program.offsets[text + 1] - program.offsets[text]
    if not has_room(scan, depth + 4, count):  # the entries below, and those that the caller has counted on
        return FULL
    to = key_start(scan)
    scan.keys[to] = TEXT
    add_entry(scan, name, VALUE, 1.0, copy_bytes(program.text, start, count, scan.keys, to + 1))
    if scan.paths and program.types[type_, KIND] != RECORD:  # a scalar has no members, so its document lacks the name
        add_entry(scan, ABSENT, nodes.UNKNOWN, 1.0, key_start(scan))
    return 0


@kernel
def add_enum_number(program: AvroProgram, scan: Scan, at: Int, size: Int, type_: Int, length: Int, depth: Int) -> Int:
    """Add the number of the valid enum at ``at``, whose field is ``scan.path[:length]``. Return 0 or `FULL`."""
    if not has_room(scan, depth + 4, _MARK_BYTES + length + MAX_VALUE_BYTES):
        return FULL
    to = key_start(scan)  # the space of the key holds the attribute's name meanwhile
    store_word(scan.keys, to, _MARK_WORD)
    copy_bytes(scan.path, 0, length, scan.keys, to + _MARK_BYTES)
    name = find_name(scan.names, scan.keys, to, _MARK_BYTES + length)
    if name < 0:
        return 0 if name == ABSENT else name
    symbol = program.types[type_, FIRST] + read_long(scan.text, at, size)[1]
    add_entry(scan, name, VALUE, 1.0, write_integer(scan.keys, to, program.enum_numbers[symbol]))
    return 0
