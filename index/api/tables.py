"""Turns pandas and Arrow tables into rows. Iterating over them would give their column names or columns."""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, Protocol, TypeVar, cast

import msgspec
import numpy as np

from tocsin.schemas.errors import TocsinError

Item = TypeVar("Item")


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
        Two columns have the same name.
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


def iterate_subscriptions(subscriptions: Iterable[Item] | Mapping[str, Any] | Table) -> Iterable[Any]:
    """Return the items of a mapping, an ``(id, fields)`` pair for each row of a table, or else the iterable."""
    if isinstance(subscriptions, Mapping):
        return subscriptions.items()
    rows: Iterable[Any] = iterate_rows(subscriptions)
    return map(_subscription_pair, rows) if is_table(subscriptions) else rows


def read_policy_cell(cell: Any) -> Any:
    """Return the field ``alert`` for a struct or a JSON text. An invalid cell is left for the validation to reject."""
    if isinstance(cell, str):
        with suppress(ValueError, msgspec.DecodeError, RecursionError):
            return msgspec.json.decode(cell)
    if isinstance(cell, dict) and isinstance(count := cell.get("count"), float) and count.is_integer():
        return cell | {"count": int(count)}  # pandas turns integers into floats if other rows have none
    return cell


def _subscription_pair(row: dict[str, Any]) -> tuple[Any, dict[str, Any]]:
    if "id" not in row:
        raise TocsinError(f"the table of subscriptions has no column 'id'; it has {', '.join(row)!r:.200}")
    # pandas fills an empty cell with NaN.
    fields = {name: cell for name, cell in row.items() if not (isinstance(cell, float | np.floating) and cell != cell)}
    if "alert" in fields:
        fields["alert"] = read_policy_cell(fields["alert"])
    id_ = fields.pop("id", "")
    return str(id_) if isinstance(id_, int | np.integer) else id_, fields


def _pandas_rows(frame: Any) -> Iterator[dict[str, Any]]:
    """Return the rows with the named levels of the index, which are columns after ``set_index``."""
    levels = [name for name in frame.index.names if name is not None and name not in frame.columns]
    frame = frame.reset_index(levels) if levels else frame
    names = [".".join(filter(None, map(str, name))) if isinstance(name, tuple) else str(name) for name in frame.columns]
    _require_distinct(names)
    columns = [_pandas_values(column) for _, column in frame.items()]
    return (dict(zip(names, cells, strict=False)) for *cells, _ in zip(*columns, range(len(frame)), strict=True))


def _pandas_values(column: Any) -> list[Any]:
    kind = getattr(column.dtype, "numpy_dtype", column.dtype)
    if kind.kind == "f" and kind.itemsize < 8:  # as Python floats, they would gain digits
        return list(column.to_numpy(kind, na_value=np.nan))
    if str(getattr(column.dtype, "pyarrow_dtype", "")).startswith(("struct", "map", "list", "large_list")):
        from tocsin.index.api.arrow_values import arrow_values

        return arrow_values(column.array.__arrow_array__().combine_chunks())
    return list(column.tolist())


def _arrow_rows(table: Table) -> Iterator[dict[str, Any]]:
    import pyarrow as pa

    from tocsin.index.api.arrow_values import arrow_rows

    batches = pa.RecordBatchReader.from_stream(table)
    _require_distinct(batches.schema.names)
    return (row for batch in batches for row in arrow_rows(batch))


def _require_distinct(names: Sequence[str]) -> None:
    for name, count in Counter(names).items():
        if count > 1:
            raise TocsinError(f"the table has {count} columns named {name!r:.80}; rename or drop all but one")
