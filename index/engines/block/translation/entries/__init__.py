"""Adds terms and entries to a translated block, finds them again, and leaves out those that change nothing."""
