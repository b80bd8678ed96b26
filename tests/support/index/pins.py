"""Reads which versions of an index are pinned."""

from tocsin.index.segments.pins import read_pins


def pinned_versions(directory):
    return {pin.version for pin in read_pins(directory)}
