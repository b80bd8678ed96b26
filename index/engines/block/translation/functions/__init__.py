"""Computes functions inside kernels, one value at a time."""
