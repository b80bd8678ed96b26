"""Types for the signatures of kernels. Numba ignores them, but mypy checks them."""

import numpy as np

Int = int | np.integer
"""An integer in a kernel, whether it is a constant, an item of an array or the result of a cast."""
