"""Array type aliases, and helpers that prepare a segment's arrays for kernels."""

from __future__ import annotations

from typing import Any, NamedTuple, TypeVar

import numpy as np
import numpy.typing as npt

from tocsin.index.contract.engine import Parts
from tocsin.index.primitives.jit.annotations import Bools as Bools
from tocsin.index.primitives.jit.annotations import Float32s as Float32s
from tocsin.index.primitives.jit.annotations import Float64s as Float64s
from tocsin.index.primitives.jit.annotations import Int32s as Int32s
from tocsin.index.primitives.jit.annotations import Int64s as Int64s
from tocsin.index.primitives.jit.annotations import UInt8s as UInt8s
from tocsin.index.primitives.jit.annotations import UInt16s as UInt16s
from tocsin.index.primitives.jit.annotations import UInt32s as UInt32s
from tocsin.index.primitives.jit.annotations import UInt64s as UInt64s

Arrays = dict[str, npt.NDArray[Any]]


Group = TypeVar("Group", bound=NamedTuple)


def load_group(kind: type[Group], parts: Parts) -> Group:
    """Build a named tuple of read-only arrays, taking each field from the part with the same name."""
    return kind._make(read_only(parts, name) for name in kind._fields)


def read_only(parts: Parts, name: str) -> npt.NDArray[Any]:
    """Return a part as a read-only ``ndarray``. Numba would compile again for a memory map or a writeable array."""
    array = np.asarray(parts[name]).view(np.ndarray)
    array.flags.writeable = False
    return array
