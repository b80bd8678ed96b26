"""The interval indexes of the ranked paper as Python objects, for measuring them without subscriptions."""
