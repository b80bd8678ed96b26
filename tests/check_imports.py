"""Fails if a file imports a test module other than itself: part of ``make check``.

Ruff and import-linter cannot match a part of a module's name. This searches the text, so it also covers the programs
that tests pass to ``python -c``.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).parents[1]
FULL_NAME = re.compile(r"\btests(?:\.\w+)*?\.test_\w+")
FROM_IMPORT = re.compile(r"\bfrom (tests[\w.]*) import (\([^)]*|.*)")


def find_test_modules(text: str) -> Iterator[str]:
    yield from FULL_NAME.findall(text)
    for package, names in FROM_IMPORT.findall(text):
        if ROOT.joinpath(*package.split(".")).is_dir():
            yield from (f"{package}.{name}" for name in re.findall(r"\btest_\w+", names))


def find_violations() -> Iterator[str]:
    for file in sorted([*ROOT.glob("tests/**/*.py"), *ROOT.glob("benchmarks/**/*.py")]):
        path = file.relative_to(ROOT)
        own_name = ".".join(path.with_suffix("").parts)
        for module in sorted(set(find_test_modules(file.read_text(encoding="utf-8"))) - {own_name}):
            yield f"{path} imports the test module {module}; move what they share to tests/support"


if __name__ == "__main__":
    sys.exit("\n".join(find_violations()) or None)
