"""The Python examples of the manual pass mypy, and the tests in the guide to testing pass."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]

ASSUMED = {
    "dataframes": "from pyspark.sql import DataFrame, SparkSession\nspark: SparkSession\nrecords: DataFrame\n",
    "embedding": "from pyspark.sql import SparkSession\nspark: SparkSession\n",
    "security": '# mypy: disable-error-code="import-not-found"\n',
}
"""What a page expects its reader to have."""


def examples_of(page):
    return "\n".join(re.findall(r"^```python\n(.*?)^```", page.read_text(), re.MULTILINE | re.DOTALL))


@pytest.mark.slow
def test_the_examples_pass_mypy(tmp_path):
    """It uses the settings and the cache of ``make check``."""
    for page in (ROOT / "README.md", *(ROOT / "docs").glob("*.md")):
        if examples := examples_of(page):
            (tmp_path / f"page_{page.stem.replace('-', '_')}.py").write_text(ASSUMED.get(page.stem, "") + examples)
    command = [sys.executable, "-m", "mypy", *tmp_path.glob("*.py")]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout


def test_the_tests_in_the_guide_pass():
    names = {}
    exec(examples_of(ROOT / "docs" / "testing.md"), names)
    tests = [test for name, test in names.items() if name.startswith("test_")]
    assert len(tests) == 2
    for test in tests:
        test()
