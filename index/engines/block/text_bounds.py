"""The bounds of a segment's ranges of strings, among which event statistics place the strings of events."""

from tocsin.index.contract.engine import Parts
from tocsin.index.primitives.columns.byte_rows import ByteRows
from tocsin.index.primitives.columns.terms import Dictionary, bytes_value


class TextBounds:
    """Finds the bounds of each attribute in a segment's arrays."""

    def __init__(self, parts: Parts) -> None:
        names = Dictionary.of(parts, "attribute").keys.pick(parts["text_attribute"].tolist())
        self._axes = {bytes_value(name): axis for axis, name in enumerate(names)}
        self._starts = parts["text_start"]
        self._texts = ByteRows(parts["text_data"], parts["text_offsets"])

    def of(self, name: str) -> ByteRows | None:
        """Return the ascending bounds of an attribute as UTF-8, or None if it has none."""
        axis = self._axes.get(name)
        return None if axis is None else self._texts.part(self._starts[axis], self._starts[axis + 1])
