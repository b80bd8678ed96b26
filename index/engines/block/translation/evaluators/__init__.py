"""The evaluators of derived attributes, which Python calls."""
