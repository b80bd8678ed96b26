"""Turns pandas and Arrow tables into rows. Iterating over them would give their column names or columns."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any, Final, Protocol, TypeVar, cast

import msgspec
import numpy as np

from tocsin.index.api.column_names import require_distinct
from tocsin.index.api.invalid_text import describe_invalid_name
from tocsin.schemas.errors import TocsinError

Item = TypeVar("Item")

SLICE_ROWS: Final = 4096
"""The rows that are converted at a time. As Python objects, a whole table would take many times its own memory."""


class Table(Protocol):
    """A pandas DataFrame, or any table with Arrow's stream interface, such as those of PyArrow and Polars."""

    def __arrow_c_stream__(self, requested_schema: Any = None) -> Any:
        """Export the rows."""


def is_table(value: object) -> bool:
    """Return whether a value is a table. Single columns have Arrow's interface too, but no column names."""
    kind = type(value)
    if kind.__module__.startswith("pyspark."):  # its stream would collect a cluster's data, and fails for timestamps
        return False
    return hasattr(kind, "__arrow_c_stream__") and (hasattr(kind, "columns") or hasattr(kind, "schema"))


def iterate_rows(items: Iterable[Item] | Table) -> Iterable[Item | dict[str, Any]]:
    """Return the rows of a table as dicts, and any other iterable as it is.

    Raises
    ------
    TocsinError
        Two columns have the same name, or a name is not UTF-8.
    """
    given: Any = items
    if (pandas := sys.modules.get("pandas")) is not None and isinstance(given, pandas.DataFrame):
        return _pandas_rows(given)
    if is_table(given):
        return _arrow_rows(given)
    if type(given).__name__ in ("DataFrame", "LazyFrame"):
        raise TypeError(
            f"the rows of a {type(given).__name__} of {type(given).__module__.partition('.')[0]} are not in memory; "
            "convert it to a pandas or Arrow table, or use tocsin.spark.match for Spark"
        )
    return cast(Iterable[Item], items)


def list_cells(array: Any) -> list[Any]:
    """Return the items of a pandas array. Those of an Arrow type are converted as in an Arrow table."""
    kind = array.dtype
    if hasattr(kind, "pyarrow_dtype") or getattr(kind, "storage", None) in ("pyarrow", "pyarrow_numpy"):
        from tocsin.index.api.arrow_values import arrow_values

        cells = arrow_values(array.__arrow_array__())
        if isinstance(kind.na_value, float):  # unlike None, NaN is an empty cell in any column of subscriptions
            return [kind.na_value if cell is None else cell for cell in cells]
        return cells
    if hasattr(kind, "categories"):
        kind = kind.categories.dtype
    kind = getattr(kind, "numpy_dtype", kind.subtype if hasattr(kind, "fill_value") else kind)  # nullable or sparse
    if isinstance(kind, np.dtype) and kind.kind == "f" and kind.itemsize < 8:
        return list(array.to_numpy(kind, na_value=np.nan))  # as Python floats, they would gain digits
    is_numpy = isinstance(array, sys.modules["pandas"].arrays.NumpyExtensionArray)
    return list((np.asarray(array) if is_numpy else array).tolist())  # NumPy is much faster


def read_policy_cell(cell: Any) -> Any:
    """Return the field ``alert`` for a struct or a JSON text. An invalid cell is left for the validation to reject."""
    if isinstance(cell, str):
        with suppress(ValueError, msgspec.DecodeError, RecursionError):
            return msgspec.json.decode(cell)
    if isinstance(cell, dict) and isinstance(keys := cell.get("expect"), list | np.ndarray):
        per = cell.get("per")
        names = list(per) if isinstance(per, list | np.ndarray) else [per]
        return cell | {"expect": [_own_fields(key, names) for key in keys]}
    if isinstance(cell, dict) and isinstance(count := cell.get("count"), float) and count.is_integer():
        return cell | {"count": int(count)}  # pandas turns integers into floats if other rows have none
    return cell


def _own_fields(key: Any, per: list[Any]) -> Any:
    """Return an expected key without the empty fields that a struct has for the keys of other rows."""
    return {name: one for name, one in key.items() if one is not None or name in per} if isinstance(key, dict) else key


def _pandas_rows(frame: Any) -> Iterator[dict[str, Any]]:
    """Return the rows with the named levels of the index, which are columns after ``set_index``."""
    levels = [name for name in frame.index.names if name is not None and name not in frame.columns]
    frame = frame.reset_index(levels) if levels else frame
    names = [".".join(filter(None, map(str, name))) if isinstance(name, tuple) else str(name) for name in frame.columns]
    require_distinct(names)
    slices = (frame.iloc[start : start + SLICE_ROWS] for start in range(0, len(frame), SLICE_ROWS))
    return (dict(zip(names, cells, strict=True)) for rows in slices for cells in _pandas_cells(rows))


def _pandas_cells(frame: Any) -> Iterable[tuple[Any, ...]]:
    columns = [list_cells(column.array) for _, column in frame.items()]
    return zip(*columns, strict=True) if columns else [()] * len(frame)


def _arrow_rows(table: Table) -> Iterator[dict[str, Any]]:
    import pyarrow as pa

    from tocsin.index.api.arrow_values import arrow_rows

    try:
        batches = pa.RecordBatchReader.from_stream(table)  # an Arrow table reads its own names here
        require_distinct(batches.schema.names)
    except UnicodeDecodeError as error:
        raise TocsinError(describe_invalid_name(error)) from None
    slices = (batch.slice(start, SLICE_ROWS) for batch in batches for start in range(0, len(batch), SLICE_ROWS))
    return (row for rows in slices for row in arrow_rows(rows))
