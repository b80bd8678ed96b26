"""The work that more executors cannot share, and the ceilings that it sets."""
