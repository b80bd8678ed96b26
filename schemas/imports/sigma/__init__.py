"""Conversion of Sigma detection rules to subscription records. Only `records` can be imported without pySigma."""
