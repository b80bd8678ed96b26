"""The lists in tests/conftest.py that select and group tests stay in step with the test files."""

import re
from pathlib import Path

from tests.conftest import LONGEST, OPTIONAL_KERNELS, SHARED_JOB, SLOW

ROOT = Path(__file__).parents[1]


def test_every_listed_prefix_matches_a_test_file() -> None:
    files = [path.relative_to(ROOT).as_posix() for path in (ROOT / "tests").rglob("test_*.py")]
    prefixes = [entry.partition("::")[0] for entry in (*SLOW, *SHARED_JOB, *LONGEST, *OPTIONAL_KERNELS)]
    assert [prefix for prefix in prefixes if not any(file.startswith(prefix) for file in files)] == []


def test_every_file_that_uses_the_shared_job_is_listed() -> None:
    users = [path for path in (ROOT / "tests" / "e2e").glob("test_*.py") if re.search(r"\blive[:,)]", path.read_text())]
    assert {path.relative_to(ROOT).as_posix() for path in users} == set(SHARED_JOB)
