"""Runs a command under coverage.py, and reports the statements reached by package and the unreached functions.

Without a command, it reports on the data of the last run, which may have been interrupted.
"""

import json
import os
import shutil
import sqlite3
import subprocess
import sys
from collections import Counter, defaultdict
from contextlib import closing, suppress
from pathlib import Path

from coverage import Coverage

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
CONFIG = HERE / "coverage.toml"
OUTPUT = ROOT / "build" / "coverage"


def measure(command):
    """Run a Python script with its arguments, and return its exit status."""
    shutil.rmtree(OUTPUT, ignore_errors=True)
    OUTPUT.mkdir(parents=True)
    path = os.pathsep.join(filter(None, [str(HERE / "startup"), os.environ.get("PYTHONPATH")]))
    runner = [sys.executable, "-m", "coverage", "run", f"--rcfile={CONFIG}"]
    return subprocess.call([*runner, *command], env=os.environ | {"PYTHONPATH": path})


def is_intact(file):
    """Return whether a data file is whole. coverage.py writes without a journal, and stops at a damaged page."""
    with suppress(sqlite3.Error), closing(sqlite3.connect(file)) as database:
        if database.execute("PRAGMA integrity_check").fetchall() == [("ok",)]:
            return True
    print(f"{file.name} is damaged, and is left out")
    return False


def analyse():
    """Return the report of each source file by its path, even if no process has imported it."""
    coverage = Coverage(config_file=CONFIG)
    coverage.combine([str(file) for file in OUTPUT.glob("data.*") if is_intact(file)], strict=True, keep=True)
    files = [str(file) for top in ("schemas", "index", "stream", "src") for file in (ROOT / top).rglob("*.py")]
    coverage.json_report(files, outfile=str(OUTPUT / "lines.json"))
    return json.loads((OUTPUT / "lines.json").read_text())["files"]


def list_unreached(file):
    """Return the line and the name of each function of which no statement ran. The name "" is the module's own code."""
    return sorted(
        (function["missing_lines"][0], name)
        for name, function in file["functions"].items()
        if name and function["missing_lines"] and not function["summary"]["covered_lines"]
    )


def report(files):
    packages = defaultdict(Counter)
    lines = []
    for path, file in files.items():
        unreached = list_unreached(file)
        lines += [f"{path}:{line}: {name}\n" for line, name in unreached]
        summary = file["summary"]
        for package in ("/".join(Path(path).parent.parts[:2]), "total"):
            packages[package].update(
                statements=summary["num_statements"], reached=summary["covered_lines"], unreached=len(unreached)
            )
    (OUTPUT / "unreached.txt").write_text("".join(lines))
    print(f"{'package':20} statements  reached  unreached functions")
    for package, counts in sorted(packages.items()):
        if statements := counts["statements"]:
            print(f"{package:20} {statements:10,} {counts['reached'] / statements:8.1%} {counts['unreached']:20,}")
    print("Compiled kernels are left out. A killed job loses its last moments, and most other killed processes all.")
    print(f"{OUTPUT.relative_to(ROOT)} has the unreached functions in unreached.txt, and all lines in lines.json.")


if __name__ == "__main__":
    os.environ["COVERAGE_ROOT"] = str(ROOT)
    status = measure(sys.argv[1:]) if sys.argv[1:] else 0
    report(analyse())
    sys.exit(status)
