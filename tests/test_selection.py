"""Each test of CI is in exactly one tier, and the lists that group tests stay in step with the test files."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.conftest import LONGEST, OPTIONAL_KERNELS, SHARED_JOB
from tests.support.tiers import has_core_mark

ROOT = Path(__file__).parents[1]

FILES = {
    "plain": "def test_plain(): ...",
    "whole": "pytestmark = pytest.mark.core\ndef test_whole(): ...\n@pytest.mark.slow\ndef test_slow(): ...",
    "mixed": "@pytest.mark.core\ndef test_marked(): ...\ndef test_unmarked(): ...",
    "replaced": "pytestmark = pytest.mark.core\nif True:\n    pytestmark = []\ndef test_replaced(): ...",
    "hidden": "@getattr(pytest.mark, 'core')\ndef test_hidden(): ...",
    "quoted": "'''\npytestmark = pytest.mark.exhaustive\n'''\ndef test_quoted(): ...",
    "repeated": "pytestmark = pytest.mark.exhaustive\ndef test_repeated(): ...",
}


@pytest.mark.parametrize(
    ("options", "imported", "selected"),
    [
        ("--tier core", "whole mixed replaced", "whole slow marked"),
        ("--tier long", " ".join(FILES), "plain unmarked replaced hidden quoted"),
        ("--fast", "whole mixed replaced", "whole marked"),
        ("--tier core test_plain.py test_repeated.py", "plain repeated", "plain"),
        ("--tier core . test_plain.py::test_plain --ignore test_whole.py", "plain mixed replaced", "plain marked"),
    ],
)
def test_a_tier_selects_its_tests_and_core_imports_no_other_file(options, imported, selected, tmp_path):
    for name, text in FILES.items():
        source = f"# coding: latin-1\nimport pytest  # é\nprint('imported {name}')\n{text}\n"
        (tmp_path / f"test_{name}.py").write_text(source, encoding="latin-1", newline="\r\n")
    command = [sys.executable, "-m", "pytest", "-c", ROOT / "pyproject.toml", "--rootdir", tmp_path, "-o", "testpaths="]
    command += ["-p", "tests.conftest", "--collect-only", "-s", *options.split()]
    output = subprocess.check_output(command, cwd=tmp_path, text=True)
    assert set(re.findall(r"imported (\w+)", output)) == set(imported.split())
    assert set(re.findall(r"::test_(\w+)", output)) == set(selected.split())


def test_the_folder_of_every_package_has_core_tests():
    files = [file for top in ("schemas", "index", "stream") for file in (ROOT / "tests" / top).glob("*/**/test_*.py")]
    folders = {file: file.relative_to(ROOT).parts[:3] for file in files}
    assert {folders[file] for file in files if has_core_mark(file)} == set(folders.values())


def test_every_listed_prefix_matches_a_test_file() -> None:
    files = [path.relative_to(ROOT).as_posix() for path in (ROOT / "tests").rglob("test_*.py")]
    prefixes = (*SHARED_JOB, *LONGEST, *OPTIONAL_KERNELS)
    assert [prefix for prefix in prefixes if not any(file.startswith(prefix) for file in files)] == []


def test_every_file_that_uses_the_shared_job_is_listed() -> None:
    users = [path for path in (ROOT / "tests" / "e2e").glob("test_*.py") if re.search(r"\blive[:,)]", path.read_text())]
    assert {path.relative_to(ROOT).as_posix() for path in users} == set(SHARED_JOB)
