"""Finds the attributes of `tocsin.schemas.functions.enums` in a block.

Among a record's nodes, the number of an enum directly follows its name.
"""

import numpy as np

from tocsin.index.events.block_arrays import BlockArrays
from tocsin.index.events.event_block import EventBlock
from tocsin.index.events.name_table import ABSENT, NameTable, find_name
from tocsin.index.primitives.jit.annotations import Bool, Int
from tocsin.index.primitives.jit.kernel import inlined, kernel
from tocsin.index.primitives.text.spans import KIND_BYTES
from tocsin.schemas.functions.enums import NUMBERS_MARK, is_numbers_name

_FIRST, _SECOND = NUMBERS_MARK.encode()
_MARK_BYTES = len(NUMBERS_MARK)


def merge_enum_numbers(block: EventBlock) -> EventBlock:
    """Return a block in which the numbers of enums are further values of their fields.

    That is exact for lists and ranges, but not for ``within``, ``field()`` or ``*``.
    """
    if not any(map(is_numbers_name, block.attributes)):
        return block
    field = np.array([block.attribute_place[name.removeprefix(NUMBERS_MARK)] for name in block.attributes], np.int32)
    attribute = field[block.term_attribute]
    first: dict[tuple[int, bytes], int] = {}  # a field can have a number both as a value and as that of an enum
    term = np.arange(len(attribute), dtype=np.int32)
    for own in np.flatnonzero(np.isin(attribute, field[field != np.arange(len(field))]) & ~block.is_text).tolist():
        term[own] = first.setdefault((attribute.item(own), block.keys[own]), own)
    term = term[block.term]
    order = np.lexsort((term, attribute[term], block.entry_event))
    order = order[(np.diff(block.entry_event[order], prepend=-1) != 0) | (np.diff(term[order], prepend=-1) != 0)]
    offsets = np.searchsorted(block.entry_event[order], np.arange(block.size + 1))
    columns = offsets, term[order], block.weight[order], block.top, block.time
    return EventBlock(block.attributes, block.values, attribute, *columns, events=block.events, sources=block.sources)


@inlined
def has_numbers(block: BlockArrays, attribute: Int) -> Bool:
    """Return whether one of a block's attributes is that of a field's enum numbers."""
    start = block.name_offsets[attribute] + KIND_BYTES
    is_long = start + _MARK_BYTES <= block.name_offsets[attribute + 1]
    return is_long and block.names[start] == _FIRST and block.names[start + 1] == _SECOND


@kernel
def find_numbered_field(table: NameTable, block: BlockArrays, attribute: Int) -> Int:
    """Return the id in a name table of the field whose numbers one of a block's attributes has, or `ABSENT`."""
    if not has_numbers(block, attribute):
        return np.int64(ABSENT)
    start = block.name_offsets[attribute] + KIND_BYTES + _MARK_BYTES
    return np.int64(find_name(table, block.names, start, block.name_offsets[attribute + 1] - start))
