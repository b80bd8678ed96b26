"""Reads alert keys from a block of events."""

from __future__ import annotations

import math
from hashlib import blake2b

import msgspec
import numpy as np
import numpy.typing as npt

from tocsin.index.columns.terms import bytes_value
from tocsin.index.events.event_block import EventBlock

_encode = msgspec.json.Encoder().encode


class BlockKeys:
    """The keys of a block's events, as canonical JSON such as ``{"host":["a"]}``. Equal keys have equal bytes.

    Attributes
    ----------
    size
        The bytes returned so far.
    """

    def __init__(self, block: EventBlock) -> None:
        self.size = 0
        self._block = block
        self._attributes: dict[str, _Attribute] = {}

    def key(self, per: tuple[str, ...], event: int) -> bytes:
        """Return an event's key. An absent attribute has an empty list."""
        known = self._block.attribute_place
        fields = [self._attribute(name).field(event) if name in known else b"%b:[]" % _encode(name) for name in per]
        key = b"{%b}" % b",".join(fields)
        self.size += len(key)
        return key

    def digests(self, name: str, event: int) -> bytes:
        """Return an 8-byte digest of each of an event's values of an attribute."""
        texts = self._attribute(name).texts(event) if name in self._block.attribute_place else ()
        digests = b"".join([blake2b(text, digest_size=8).digest() for text in texts])
        self.size += len(digests)
        return digests

    def has(self, per: tuple[str, ...]) -> bool:
        """Return whether the block has each of these attributes, which costs nothing per event."""
        return all(name in self._block.attribute_place for name in per)

    def complete(self, per: tuple[str, ...]) -> npt.NDArray[np.bool_]:
        """Return whether each event has all of these attributes."""
        present = np.ones(self._block.size, np.bool_)
        for name in per:
            present &= self._attribute(name).present
        return present

    def _attribute(self, name: str) -> _Attribute:
        if name not in self._attributes:
            self._attributes[name] = _Attribute(self._block, name)
        return self._attributes[name]


class _Attribute:
    """The values of one attribute. Each distinct value is encoded once, and only if an event needs it."""

    def __init__(self, block: EventBlock, name: str) -> None:
        entries = np.flatnonzero(block.term_attribute[block.term] == block.attribute_place[name])
        starts = np.searchsorted(entries, block.offsets)
        self.present = np.diff(starts) > 0
        self._keys, self._name = block.keys, _encode(name)
        self._starts: list[int] = starts.tolist()
        self._terms: list[int] = block.term[entries].tolist()
        self._fields: dict[tuple[int, ...], bytes] = {}

    def field(self, event: int) -> bytes:
        terms = tuple(self._terms[self._starts[event] : self._starts[event + 1]])
        if (field := self._fields.get(terms)) is None:
            field = self._fields[terms] = b"%b:[%b]" % (self._name, b",".join(self.texts(event)))
        return field

    def texts(self, event: int) -> list[bytes]:
        terms = self._terms[self._starts[event] : self._starts[event + 1]]
        return sorted({_json_text(key) for key in self._keys.pick(terms)})


def _json_text(key: bytes) -> bytes:
    """Convert a value's canonical bytes to JSON. NaN and the infinities are nulls that differ in white space."""
    value = bytes_value(key) if key else math.nan
    if isinstance(value, float) and not math.isfinite(value):
        return b"null" + b" " * ((value > 0) + 2 * (value < 0))
    return _encode(value)
