"""Measures every published figure in one run, and writes the tables and the chart."""
