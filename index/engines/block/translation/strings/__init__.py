"""Decides needles and patterns."""
