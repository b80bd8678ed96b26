"""The cost of alert policies."""
