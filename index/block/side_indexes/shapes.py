"""A multi-level grid over the circles and boxes of geo predicates.

At level k, an axis has 2**k cells. A shape takes, for each axis, the finest level at which its bounding box meets at
most two cells, and is listed under those two to four cells. The levels are separate so that a thin box, or a circle
around a pole, still gets small cells. A point looks up one cell per pair of levels in use, and is then tested exactly
against the shapes listed there.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from tocsin.index.block.side_indexes.evaluator import Evaluator
from tocsin.index.block.side_indexes.points import PointReader, Source
from tocsin.index.block.side_indexes.truths import Truths, expand_slices, on_candidates
from tocsin.index.contract.arrays import Arrays, Bools, Float64s, Int32s, Int64s, load_group
from tocsin.index.contract.engine import Parts
from tocsin.index.events.event_block import EventBlock
from tocsin.index.events.projection import Projection
from tocsin.schemas.expression import GeoBox, GeoDistance
from tocsin.schemas.functions.geo import EARTH_RADIUS, Point, in_box, in_circle, squared_chord
from tocsin.schemas.functions.structure import parents_of

MAX_LEVEL = 19
"""The finest level. Its cells are at most 76 m wide."""

_MARGIN = 1e-6
"""Degrees added around a bounding box, far more than any rounding error."""


class ShapeArrays(NamedTuple):
    """The stored grid.

    Attributes
    ----------
    row, is_box
        int32, bool [shapes]: the predicate id, and the kind of shape.
    numbers
        float64 [shapes * 4]: the edges of a box, or a circle's centre as a unit vector and its squared chord.
    grid_source, grid_lat_level, grid_lon_level
        int64 [grids]: the distinct combinations in use, sorted by source.
    cell, cell_shape
        int64, int32 [entries]: the key of a grid and a cell in it, ascending; and a shape that is listed there.
    """

    row: Int32s
    is_box: Bools
    numbers: Float64s
    grid_source: Int64s
    grid_lat_level: Int64s
    grid_lon_level: Int64s
    cell: Int64s
    cell_shape: Int32s


def shape_arrays(leaves: Sequence[GeoDistance | GeoBox], rows: Sequence[int], sources: Sequence[Source]) -> Arrays:
    """Return the arrays of `ShapeTests`, given each leaf's predicate id and the distinct sources."""
    number = {source: place for place, source in enumerate(sources)}
    source = np.array([number[leaf.attribute, leaf.lon_attribute] for leaf in leaves], np.int64)
    south, west, north, east = (np.array([_bounds(leaf) for leaf in leaves]) + np.array([-1, -1, 1, 1]) * _MARGIN).T
    lat_level, lon_level = _level(180 / (north - south)), _level(360 / (east - west))
    kinds, grid = np.unique(source << 16 | lat_level << 8 | lon_level, return_inverse=True)
    corners = [_cell_keys(grid, lat_level, lon_level, lat, lon) for lat in (south, north) for lon in (west, east)]
    cells = np.sort(np.column_stack(corners))
    shape, corner = np.nonzero(np.diff(cells, prepend=-1))
    order = np.argsort(cells[shape, corner], kind="stable")
    return ShapeArrays(
        np.array(rows, np.int32),
        np.array([isinstance(leaf, GeoBox) for leaf in leaves]),
        np.array([_numbers(leaf) for leaf in leaves], np.float64).reshape(-1),
        kinds >> 16,
        kinds >> 8 & 255,
        kinds & 255,
        cells[shape, corner][order],
        shape[order].astype(np.int32),
    )._asdict()


class ShapeTests:
    """Evaluates the geo predicates of a segment.

    Attributes
    ----------
    candidates
        The number of (point, shape) pairs tested so far.
    """

    def __init__(self, parts: Parts, sources: Sequence[Source]) -> None:
        self._arrays = load_group(ShapeArrays, parts)
        self._readers = list(map(PointReader, sources))
        self.candidates = 0
        names = frozenset(name for reader in self._readers for name in reader.names)
        triggers, reads = [path for path, _ in sources], Projection(names, paths=names)
        self.evaluator = Evaluator(
            on_candidates(self.find), self._arrays.row, (), triggers, reads, reads_documents=True
        )

    def find(self, block: EventBlock, truths: Truths) -> None:
        """Add the true predicates of each event."""
        present = {path for name in block.attributes for path in (name, *parents_of(name))}
        for number, reader in enumerate(self._readers):
            is_absent = reader.names[0] not in present and not block.is_projected
            if not is_absent and (found := reader.read(block)):
                self._find_points(number, np.array([e for e, _ in found]), [point for _, point in found], truths)

    def _find_points(self, source: int, event: Int64s, points: list[Point], truths: Truths) -> None:
        arrays = self._arrays
        # The vectors come from the same code as the oracle's, so points on an edge get the same answer.
        degrees, vectors = np.array(points), np.array([point.vector() for point in points])
        numbers = arrays.numbers.reshape(-1, 4)
        for grid in range(*np.searchsorted(arrays.grid_source, (source, source + 1))):
            keys = _cell_keys(np.int64(grid), arrays.grid_lat_level[grid], arrays.grid_lon_level[grid], *degrees.T)
            for point, entry in expand_slices(*(np.searchsorted(arrays.cell, keys + after) for after in (0, 1))):
                shape = arrays.cell_shape[entry]
                given = numbers[shape].T
                inside = np.where(
                    arrays.is_box[shape], in_box(*degrees[point].T, *given), in_circle(*vectors[point].T, *given)
                )
                truths.add(event[point[inside]], arrays.row[shape[inside]])
                self.candidates += len(shape)


def _numbers(leaf: GeoDistance | GeoBox) -> tuple[float, ...]:
    if isinstance(leaf, GeoBox):
        return leaf.south, leaf.west, leaf.north, leaf.east
    return *Point(leaf.lat, leaf.lon).vector(), squared_chord(leaf.meters)


def _bounds(leaf: GeoDistance | GeoBox) -> tuple[float, float, float, float]:
    """Return the south, west, north and east of a bounding box. East is at least west, and may be beyond 180."""
    if isinstance(leaf, GeoBox):
        south, west, north, east = leaf.south, leaf.west, leaf.north, leaf.east + 360 * (leaf.west > leaf.east)
    else:
        radius = min(math.degrees(leaf.meters / EARTH_RADIUS) + _MARGIN, 180)
        south, north = leaf.lat - radius, leaf.lat + radius
        sine = math.sin(math.radians(radius)) / math.cos(math.radians(leaf.lat))
        half_width = math.degrees(math.asin(min(sine, 1)))
        west, east = leaf.lon - half_width, leaf.lon + half_width
    if south <= -90 or north >= 90:  # a pole has every longitude
        return max(south, -90), -180, min(north, 90), 180
    return south, west, north, east


def _level(fits: Float64s) -> Int64s:
    """Return the finest level whose cells are larger than a shape that ``fits`` so many times into the axis."""
    return np.clip(np.floor(np.log2(fits * 0.999)), 0, MAX_LEVEL).astype(np.int64)


def _cell_keys(
    grid: Int64s | np.int64, lat_level: Int64s | np.int64, lon_level: Int64s | np.int64, lat: Float64s, lon: Float64s
) -> Int64s:
    """Return the key of the cell of each position. Longitudes wrap around, and latitudes end at the poles."""
    rows, columns = 1 << lat_level, 1 << lon_level
    row = np.clip(np.floor((lat + 90) / 180 * rows).astype(np.int64), 0, rows - 1)
    column = np.floor((lon + 180) / 360 * columns).astype(np.int64) % columns
    keys: Int64s = (grid << MAX_LEVEL | row) << MAX_LEVEL | column
    return keys
