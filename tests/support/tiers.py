"""The two tiers of CI: ``core`` has the tests with that mark, and ``long`` has all others but the exhaustive ones.

Importing every test file is slow, so the core tier first looks for its mark in each file's text.
The long tier imports every file, so no way of writing a mark can keep a test out of both.
"""

from functools import cache
from pathlib import Path

import pytest

TIERS = ("core", "long")


@cache
def has_core_mark(file: Path) -> bool:
    """Return whether a file can have core tests, without importing it."""
    return b"mark.core" in file.read_bytes()


def tier_of_test(item: pytest.Item) -> str | None:
    """Return a test's tier, or None if it is exhaustive."""
    if item.get_closest_marker("exhaustive"):
        return None
    # A mark that comes from another module does not count: the core tier does not collect this file.
    return "core" if item.get_closest_marker("core") and has_core_mark(item.path) else "long"


@cache
def named_paths(config: pytest.Config) -> set[Path]:
    """Return the paths of the command line. pytest's own list omits a file whose folder is named too."""
    return {(config.invocation_params.dir / argument.partition("::")[0]).resolve() for argument in config.args}
