"""Stems joined words in the translation kernel, from a cache. One callback for each string stems the missing words."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

import numpy as np

from tocsin.index.contract.arrays import Int64s
from tocsin.index.engines.block.matching.chunks.translated_block import KEY_BYTES, TranslatedBlock, reserve
from tocsin.index.engines.block.translation.entries.appending import NO_SPACE
from tocsin.index.primitives.columns.byte_rows import UInt8s
from tocsin.index.primitives.columns.terms import text_bytes
from tocsin.index.primitives.jit.addresses import Slot
from tocsin.index.primitives.jit.callbacks import Callback, call_back, callback_of
from tocsin.index.primitives.jit.kernel import bundle, inlined, kernel
from tocsin.index.primitives.text.spans import copy_bytes
from tocsin.schemas.functions import stems
from tocsin.schemas.functions.words import SEPARATOR

SLOT_BITS, _SLOT_BYTES = 15, 64

_LANGUAGE, _WORD_LENGTH, _STEM_LENGTH, _TEXT = range(4)
"""The bytes of a slot. Its text is a word and then its stem, each with its separator. Language 0 marks a free slot."""

_SEPARATOR = ord(SEPARATOR)
_MULTIPLIER = 16777619
"""The prime of the FNV hash. A collision only replaces a cached word."""


@bundle
class StemCache(NamedTuple):
    """A direct-mapped cache of stems, for one thread.

    Attributes
    ----------
    slots
        uint8 [slots * bytes], or empty if the segment has no stems.
    language
        uint8 [attributes]: the number of each one's language.
    callback, request
        A `Stemmer`, and its arguments: a language, and the start and the end of some words. A call writes their stems
        behind them, and replaces the last argument by the end of those.
    """

    slots: UInt8s
    language: UInt8s
    callback: Callback
    request: Int64s


class Stemmer:
    """Owns the cached stems that one thread's segments share, and stems words in the block that is being translated."""

    def __init__(self, translated: Slot[TranslatedBlock]) -> None:
        self._translated = translated
        self._slots, self._request = np.zeros(0, np.uint8), np.zeros(3, np.int64)
        self._languages: list[tuple[str, str]] = []

    def open_cache(self, languages: Mapping[int, str]) -> StemCache:
        """Return the cache for a segment, given the language of each attribute with stems by its ordinal."""
        if languages and not len(self._slots):
            self._slots = np.zeros(_SLOT_BYTES << SLOT_BITS, np.uint8)
        number = np.zeros(max(languages, default=-1) + 1, np.uint8)
        for attribute, language in languages.items():
            if (rules := (language, stems.version())) not in self._languages:
                self._languages.append(rules)
            number[attribute] = 1 + self._languages.index(rules)
        return StemCache(self._slots, number, callback_of(self), self._request)

    def __call__(self) -> bool:
        """Serve the request of a kernel, and return whether the stems fit."""
        number, start, stop = self._request.tolist()
        keys, (language, _) = self._translated.value.keys.data, self._languages[number - 1]
        found = text_bytes(stems.stem(str(keys[start:stop], "utf-8", "surrogatepass"), language))
        self._request[2] = end = stop + len(found)
        if fits := bool(end <= len(keys)):
            keys[stop:end] = found
        return fits


@kernel
def stem_words(cache, attribute, start, stop, translated):  # type: ignore[no-untyped-def]
    """Write the stems of the joined words ``translated.keys[start:stop]`` to the spare space behind them.

    Return the start and the end of the result. A negative end is a status.
    """
    keys, slots, language = translated.keys, cache.slots, np.int64(cache.language[attribute])
    if not _fits(2 * stop - start, translated):
        return start, np.int64(NO_SPACE)
    missing_stop = first = _list_missing(slots, language, keys, start, stop)
    if missing_stop > stop:
        cache.request[0], cache.request[1], cache.request[2] = language, stop, missing_stop
        is_written, first = call_back(cache.callback), cache.request[2]
        if not (_fits(first, translated) and is_written):
            return start, np.int64(NO_SPACE)
    at, fresh, to = start, missing_stop, first
    while at < stop:
        slot, end = _find_slot(language, keys, at)
        if _holds(slots, slot, language, keys, at, end):
            source, begin, length = slots, slot + _TEXT + end - at, np.int64(slots[slot + _STEM_LENGTH])
        else:
            source, begin, length = keys, fresh, _find_slot(language, keys, fresh)[1] - fresh
            fresh += length
        if not _fits(to + length, translated):
            return start, np.int64(NO_SPACE)
        at, to = end, copy_bytes(source, begin, begin + length, keys, to)
    _remember(slots, language, keys, stop, missing_stop)
    return first, to


@inlined
def _fits(end, translated):  # type: ignore[no-untyped-def]
    return reserve(translated, KEY_BYTES, end - translated.size[KEY_BYTES])


@inlined
def _list_missing(slots, language, keys, at, stop):  # type: ignore[no-untyped-def]
    """Copy the words of ``keys[at:stop]`` that are not cached to ``keys[stop:]``, and return the end."""
    to = stop
    while at < stop:
        slot, end = _find_slot(language, keys, at)
        if not _holds(slots, slot, language, keys, at, end):
            to = copy_bytes(keys, at, end, keys, to)
        at = end
    return to


@inlined
def _remember(slots, language, keys, at, stop):  # type: ignore[no-untyped-def]
    """Cache the words ``keys[at:stop]``, which are followed by their stems, unless they are too long."""
    stem = stop
    while at < stop:
        slot, end = _find_slot(language, keys, at)
        stem_end = _find_slot(language, keys, stem)[1]
        if _TEXT + end - at + stem_end - stem <= _SLOT_BYTES:
            slots[slot + _LANGUAGE] = language
            slots[slot + _WORD_LENGTH], slots[slot + _STEM_LENGTH] = end - at, stem_end - stem
            copy_bytes(keys, stem, stem_end, slots, copy_bytes(keys, at, end, slots, slot + _TEXT))
        at, stem = end, stem_end


@inlined
def _find_slot(language, keys, at):  # type: ignore[no-untyped-def]
    """Return the offset of the slot for the word at a position, and the position after its separator."""
    code = language << 8
    while keys[at] != _SEPARATOR:
        code, at = (code ^ np.int64(keys[at])) * _MULTIPLIER & 0xFFFFFFFF, at + 1
    return ((code ^ code >> SLOT_BITS) & (1 << SLOT_BITS) - 1) * _SLOT_BYTES, at + 1


@inlined
def _holds(slots, slot, language, keys, at, end):  # type: ignore[no-untyped-def]
    if slots[slot + _LANGUAGE] != language or slots[slot + _WORD_LENGTH] != end - at:
        return False
    for i in range(end - at):  # noqa: SIM110 -- compiled code
        if slots[slot + _TEXT + i] != keys[at + i]:
            return False
    return True
