"""An index that other versions of the dependencies have written passes the tests of a golden directory.

`tests.version_ranges.run` writes one by running this module, and names it in ``TOCSIN_TEST_INDEX`` for pytest.
"""

import os
import shutil
import sys
from pathlib import Path

import pytest

from tests.support.index.golden import write
from tests.support.index.golden_contract import (  # noqa: F401 (pytest collects them)
    test_the_directory_accepts_updates_and_merges,
    test_the_files_are_intact_and_the_invariants_hold,
    test_the_latest_version_gives_the_recorded_matches,
    test_the_pinned_version_gives_the_recorded_matches,
    test_the_statistics_are_readable_unless_they_have_raw_values,
)
from tocsin.index.segments.storage.directory import IndexDirectory


@pytest.fixture
def layout(tmp_path):
    return IndexDirectory.of(shutil.copytree(os.environ["TOCSIN_TEST_INDEX"], tmp_path / "index"))


if __name__ == "__main__":
    write(Path(sys.argv[1]))
