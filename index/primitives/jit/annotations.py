"""The types of numbers and arrays in signatures. Numba ignores them, but mypy checks them."""

import numpy as np
import numpy.typing as npt

# Numba does not tell a constant from an item of an array or the result of a cast, but mypy does.
# An unsigned number has its NumPy type, because Numba turns the sum of a uint64 and an int64 into a float.
Bool = bool | np.bool_
Int = int | np.signedinteger
Float = float | np.floating

# An array may have any number of dimensions. Docstrings give the shapes.
Bools = npt.NDArray[np.bool_]
Int32s = npt.NDArray[np.int32]
Int64s = npt.NDArray[np.int64]
UInt8s = npt.NDArray[np.uint8]
UInt16s = npt.NDArray[np.uint16]
UInt32s = npt.NDArray[np.uint32]
UInt64s = npt.NDArray[np.uint64]
Float32s = npt.NDArray[np.float32]
Float64s = npt.NDArray[np.float64]

Integers = npt.NDArray[np.integer]
"""Integers of any width. Numba compiles a kernel once for each width that it is given."""
