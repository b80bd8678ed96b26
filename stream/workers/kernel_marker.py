"""The former home of `tocsin.index.jit.marker`."""

from tocsin.index.jit.marker import is_marked, mark

__all__ = ["is_marked", "mark"]
