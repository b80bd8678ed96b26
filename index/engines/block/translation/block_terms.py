"""Copies the terms and entries of a block into a `TranslatedBlock`, with their variants."""

import numpy as np

from tocsin.index.engines.block.matching.chunks.translated_block import (
    ENTRIES,
    KEY_BYTES,
    TERMS,
    TranslatedBlock,
    reserve,
)
from tocsin.index.engines.block.translation.entries.appending import (
    DONE,
    copy_term,
    log_derived,
    log_entry,
    mark_enum_number,
)
from tocsin.index.engines.block.translation.strings.text_terms import append_texts
from tocsin.index.engines.block.translation.tables import Tables, TranslationScratch
from tocsin.index.events import block_arrays
from tocsin.index.events.block_arrays import BlockArrays
from tocsin.index.events.enum_numbers import find_numbered_field, has_numbers
from tocsin.index.events.name_table import find_name
from tocsin.index.primitives.jit.annotations import Bool, Int
from tocsin.index.primitives.jit.kernel import inlined, kernel
from tocsin.index.primitives.text.spans import KIND_BYTES, TEXT_KIND

_BLOCK_NAMES, _BLOCK_TERMS = block_arrays.ATTRIBUTES, block_arrays.TERMS


@kernel
def add_block_terms(
    tables: Tables, scratch: TranslationScratch, block: BlockArrays, translated: TranslatedBlock
) -> Bool:
    """Add the block's terms under their own numbers, and then their variants.

    The number of an enum becomes a term of its field. Its attribute gets no ordinal, so the stand-ins do not see it.
    """
    ordinal, terms = translated.ordinal, block.counts[_BLOCK_TERMS]
    field = translated.name_place
    translated.has_enum_numbers[0] = False
    for name in range(block.counts[_BLOCK_NAMES]):
        start, stop = block.name_offsets[name] + KIND_BYTES, block.name_offsets[name + 1]
        if has_numbers(block, name):
            ordinal[name] = -1
            field[name] = find_numbered_field(tables.names, block, name)
            translated.has_enum_numbers[0] |= field[name] >= 0
        else:
            field[name] = ordinal[name] = find_name(tables.names, block.names, start, stop - start)
    variants, size = 0, 0
    for term in range(terms):
        attribute = field[block.term_attribute[term]]
        if attribute >= 0:
            count = tables.variants.start[attribute + 1] - tables.variants.start[attribute]
            variants += count
            size += (1 + count) * (block.key_offsets[term + 1] - block.key_offsets[term])
    if not (reserve(translated, TERMS, terms + variants) & reserve(translated, KEY_BYTES, size)):
        return False
    for term in range(terms):
        copy_term(field[block.term_attribute[term]], block.keys, block.key_offsets, term, translated)
    for term in range(terms):
        translated.first_variant[term], attribute = translated.size[TERMS], translated.attribute[term]
        start, stop = translated.key_offsets[term], translated.key_offsets[term + 1]
        if start < stop and translated.keys[start] == TEXT_KIND:
            for variant in range(tables.variants.start[attribute], tables.variants.start[attribute + 1]):
                target, steps = np.int64(tables.variants.attribute[variant]), np.int64(tables.variants.steps[variant])
                if append_texts(tables, scratch, target, steps, start + KIND_BYTES, stop, translated) != DONE:
                    return False
    translated.first_variant[terms] = translated.size[TERMS]
    return True


@inlined
def mark_enum_numbers(block: BlockArrays, translated: TranslatedBlock) -> None:
    """Call `mark_enum_number` for each such term of the block."""
    for term in range(block.counts[_BLOCK_TERMS] if translated.has_enum_numbers[0] else 0):
        if translated.ordinal[block.term_attribute[term]] != translated.attribute[term]:
            mark_enum_number(term, translated)


@inlined
def add_entries(scratch: TranslationScratch, block: BlockArrays, event: Int, translated: TranslatedBlock) -> Bool:
    """Log an event's values and their variants. Equal variants of several values keep only the largest weight."""
    first = translated.size[ENTRIES]
    may_repeat = translated.has_enum_numbers[0]  # a field can have a number both as a value and as that of an enum
    for entry in range(block.offsets[event], block.offsets[event + 1]):
        term, weight = block.term[entry], block.weight[entry]
        if translated.attribute[term] < 0:
            continue
        if not reserve(translated, ENTRIES, 1 + translated.first_variant[term + 1] - translated.first_variant[term]):
            return False
        if may_repeat:
            log_derived(event, term, weight, first, scratch.row_entry, translated)
        else:
            log_entry(event, term, weight, translated)
        for variant in range(translated.first_variant[term], translated.first_variant[term + 1]):
            log_derived(event, variant, weight, first, scratch.row_entry, translated)
    return True
