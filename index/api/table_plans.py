"""Remembers how to convert the tables of each Arrow schema. Reading a schema takes longer than matching a few rows."""

from dataclasses import dataclass
from functools import cached_property, lru_cache, partial
from typing import Any

import pyarrow as pa

from tocsin.index.api.arrow_values import Convert, choose_fields, converter_of, naming_column, to_objects
from tocsin.index.api.column_names import require_distinct
from tocsin.index.api.column_types import arrow_suspects
from tocsin.index.api.narrowing import ALL_FIELDS, ReadFields
from tocsin.index.api.suspect_columns import Suspect


class TablePlan:
    """The conversion of the chosen ``fields`` of a schema. Raise `TocsinError` if two columns have the same name."""

    def __init__(self, schema: pa.Schema, fields: ReadFields) -> None:
        require_distinct(names := schema.names)
        self._schema = schema
        self._chosen = choose_fields(names, fields)
        self._names = [name for _, name, _ in self._chosen]

    @cached_property
    def suspects(self) -> list[Suspect]:
        """The columns that a subscription can misread."""
        return arrow_suspects(self._schema)

    def rows(self, batch: pa.RecordBatch) -> list[dict[str, Any]]:
        """Return the rows of a batch, converted one column at a time."""
        columns = [naming_column(name, convert, batch) for name, convert in self._converters]
        return to_objects(self._names, columns, batch.num_rows)

    @cached_property
    def _converters(self) -> list[tuple[str, Convert]]:
        """The function that takes each column out of a batch. A table without rows needs none, whatever its types."""

        def plan(place: int, fields: ReadFields) -> Convert:
            convert = converter_of(self._schema.field(place).type, fields)
            return lambda batch: convert(batch.column(place))

        return [(name, naming_column(name, partial(plan, place), own)) for place, name, own in self._chosen]


@dataclass
class _SchemaKey:
    """A schema's own hash is slow, and its equality ignores metadata."""

    schema: pa.Schema

    def __hash__(self) -> int:
        return len(self.schema)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _SchemaKey) and bool(self.schema.equals(other.schema, check_metadata=True))


def plan_of(schema: pa.Schema, fields: ReadFields = ALL_FIELDS) -> TablePlan:
    """Return the plan for a schema, which may be that of an earlier table."""
    return _plan_of(_SchemaKey(schema), fields)


@lru_cache(8)
def _plan_of(key: _SchemaKey, fields: ReadFields) -> TablePlan:
    return TablePlan(key.schema, fields)
