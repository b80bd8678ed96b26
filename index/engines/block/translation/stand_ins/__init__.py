"""The kernels that stand in for evaluators."""
