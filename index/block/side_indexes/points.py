"""Reads the points of a block's events from its nodes, if they have one of the usual forms.

The nodes at a source's few names are packed into a *signature* for each event, and a table gives the place of the
latitude and the longitude for each known signature. `tocsin.schemas.functions.geo.points_at` reads all other events.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import permutations, product
from typing import Any

import numpy as np

from tocsin.index.contract.arrays import Int64s
from tocsin.index.events.block_arrays import ARRAY, END, OBJECT, UNKNOWN
from tocsin.index.events.event_block import EventBlock
from tocsin.schemas.functions.geo import Point, points_at
from tocsin.schemas.functions.structure import parents_of

Source = tuple[str, str | None]
"""Where points come from: a leaf's ``attribute`` and ``lon_attribute``."""

_NUMBER, _TEXT, _POINT_TYPE, _OTHER = range(4)
"""The kinds of value. Other nodes keep their own negative kinds."""

_BITS, _MAX_NODES = 8, 7
"""A signature has this many bits for each node. An event with more nodes gets the signature -1."""

_Form = Sequence[tuple[str, int, str]]
"""For each node, its name, its kind, and ``lat``, ``lon`` or an empty string."""


class PointReader:
    """Reads the points of one source.

    Attributes
    ----------
    names
        The names whose values and nodes it needs.
    """

    def __init__(self, source: Source) -> None:
        self._source = source
        forms = list(_single_forms(source[0]) if source[1] is None else _paired_forms(source[0], source[1]))
        self.names = list(dict.fromkeys([source[0], *(name for form in forms for name, _, _ in form)]))
        self._places: dict[int, tuple[int, int]] = {}
        for form in forms:
            roles = [role for _, _, role in form]
            self._places[self._sign(form)] = roles.index("lat"), roles.index("lon")
        self._text = self._sign([(source[0], _TEXT, "")]) if source[1] is None else None

    def read(self, block: EventBlock) -> list[tuple[int, Point]]:
        """Return the valid points, each with its event."""
        found: list[tuple[int, Point]] = []
        others = self._read_nodes(block, found) if block.paths.issuperset(self.names) else np.arange(block.size)
        for event, document in zip(others.tolist(), block.select(others).documents if len(others) else (), strict=True):
            found += [(event, point) for point in points_at(document, *self._source)]
        return found

    def _sign(self, form: _Form) -> int:
        return sum(_code(self.names.index(name), kind) << _BITS * at for at, (name, kind, _) in enumerate(form))

    def _read_nodes(self, block: EventBlock, found: list[tuple[int, Point]]) -> Int64s:
        """Append the points of known forms to ``found``, and return the events that have other forms."""
        nodes, number = block.nodes, np.append(block.numbers.double, np.nan)
        name_of = np.full(len(block.attributes) + 1, -1)
        for place, path in enumerate(self.names):
            name_of[block.attribute_place.get(path, -1)] = place
        name_of[-1] = 0  # an UNKNOWN node, which is in no form
        chosen = np.flatnonzero(name_of[nodes.attribute] >= 0)
        name, term, start = name_of[nodes.attribute[chosen]], nodes.term[chosen], chosen.searchsorted(nodes.start)
        kind_of = np.where(np.append(block.is_text, False), _TEXT, np.where(number == number, _NUMBER, _OTHER))
        if self._text is not None:
            for type_ in set(term[(name == self.names.index(f"{self._source[0]}.type")) & (term >= 0)].tolist()):
                kind_of[type_] = _POINT_TYPE if block.keys[type_] in (b"sPoint", b"spoint") else _OTHER
        counts = np.diff(start)
        at = np.minimum(np.arange(len(chosen)) - np.repeat(start[:-1], counts), _MAX_NODES - 1)
        codes = _code(name, np.where(term < 0, term, kind_of[np.maximum(term, -1)])) << _BITS * at
        signature = np.diff(np.concatenate([[0], np.cumsum(codes)])[start])  # an overflow cancels out
        signature[counts > _MAX_NODES] = -1
        is_other = signature != 0
        for known in set(signature.tolist()) & {*self._places, self._text}:
            events = np.flatnonzero(signature == known)
            is_other[events] = False
            if known == self._text:
                for event, text in zip(events.tolist(), block.keys.pick(term[start[events]].tolist()), strict=True):
                    found += [(event, point) for point in points_at({"p": text[1:].decode(errors="replace")}, "p")]
                continue
            lat, lon = (number[term[start[events] + place]] for place in self._places[known])
            valid = (abs(lat) <= 90) & (abs(lon) <= 180)
            found += zip(events[valid].tolist(), map(Point, lat[valid].tolist(), lon[valid].tolist()), strict=True)
        return np.flatnonzero(is_other)


def _code(name: Any, kind: Any) -> Any:
    """Return the bits of a node, which are not all zero. The arguments are integers or arrays."""
    return name << 4 | kind - UNKNOWN + 1


def _single_forms(path: str) -> Iterator[_Form]:
    def arrays(name: str) -> list[_Form]:
        pair = [(name, ARRAY, ""), (name, _NUMBER, "lon"), (name, _NUMBER, "lat")]
        return [[*pair, *altitude, (name, END, "")] for altitude in ([], [(name, _NUMBER, "")])]

    yield from arrays(path)
    opening, type_ = (path, OBJECT, ""), (f"{path}.type", _POINT_TYPE, "")
    for coordinates in arrays(f"{path}.coordinates"):
        yield from ([opening, type_, *coordinates], [opening, *coordinates, type_])
    for lat, lon in product(("lat", "latitude"), ("lon", "lng", "longitude")):
        for fields in permutations([(f"{path}.{lat}", _NUMBER, "lat"), (f"{path}.{lon}", _NUMBER, "lon")]):
            yield [opening, *fields]


def _paired_forms(lat: str, lon: str) -> Iterator[_Form]:
    shared = [(parent, OBJECT, "") for parent in parents_of(lat) if lon.startswith(parent + ".")][-1:]
    if lat not in (lon, *parents_of(lon)) and lon not in parents_of(lat):
        for fields in permutations([(lat, _NUMBER, "lat"), (lon, _NUMBER, "lon")]):
            yield [*shared, *fields]
