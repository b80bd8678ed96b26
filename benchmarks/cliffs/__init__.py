"""Cost ratios between workloads that should cost about the same."""
