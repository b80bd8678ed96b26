"""How Numba is made to compile kernels; `index.kernel` is what others use of it."""
