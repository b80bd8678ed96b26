"""Benchmark of the job with as many keyword subscriptions as it loads in a given time."""
