"""The tables of the kernels that stand in for evaluators, and their derivation from a segment."""
