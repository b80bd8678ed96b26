"""Run the checks of a release that have not passed on the present code, and print the state of all.

Command: ``make release-check [ARGS="CHECK ..." | ARGS=--report]``
"""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Literal, NamedTuple

import msgspec

from benchmarks.support import command
from benchmarks.support.releases import ROOT
from benchmarks.support.results import read_rows, require_folder, write_json
from benchmarks.support.tables import format_table
from tests.release.journal import SKIPPED
from tocsin.schemas.errors import TocsinError

FOLDER = Path("build/release-check")
RESULTS = FOLDER / "results.json"
FAULT_PROGRESS = "faults.json"

UNHASHED = re.compile(
    r"""
    docs/.* | (?!tests/).*\.md
    | benchmarks/(.*/)?results/.*
    | tests/compat/\w+\.txt | tests/data/alert-log-.*\.json
    """,
    re.VERBOSE,
)
"""The docs, the results and the records of releases."""

RELEASE_LIST = re.compile(rb"^RELEASED_COMMITS = \{.*?\}", re.MULTILINE | re.DOTALL)


class Check(NamedTuple):
    """A make target and the programs that it needs. In its ``ARGS``, ``{folder}`` is a place for its progress."""

    target: str
    programs: tuple[str, ...] = ()
    arguments: str = ""


CHECKS = (
    Check("check"),
    Check("upgrade-test"),
    Check("cluster-test", programs=("unshare", "nsenter", "ip", "weed")),
    Check("container-test", programs=("docker or podman",)),
    Check("compare"),
    Check("faults", arguments=f"--resume={{folder}}/{FAULT_PROGRESS}"),
    Check("version-ranges", programs=("python3.11 or micromamba", "python3.14 or micromamba")),
    Check("spark-versions"),
    Check("test-all", arguments="-p tests.release.journal --journal={folder}"),
)
"""The quickest come first."""


class Result(msgspec.Struct):
    """The outcome of a check on the code with the hash ``code``."""

    target: str
    code: str
    state: Literal["passed", "failed", "skipped", "out of date"]
    detail: str


def main(argv: Sequence[str] | None = None, checks: Sequence[Check] = CHECKS, root: Path = ROOT) -> int:
    """Return 0 only if every check has passed on the present code."""
    targets = [check.target for check in checks]
    parser = command.parser("tests.release.run", __doc__)
    parser.add_argument("checks", nargs="*", metavar="CHECK", help=f"some of {', '.join(targets)} (all)")
    parser.add_argument("--report", action="store_true", help="only print the table")
    options = parser.parse_args(argv)
    chosen = [] if options.report else command.select_by_prefix(parser, "check", targets, options.checks)
    require_folder(root / FOLDER)
    results = read_rows(root / RESULTS, Result)
    try:
        for check in (check for check in checks if check.target in chosen):
            code = hash_code(root)
            if find_result(results, check.target, code).state != "passed":
                results.append(run_check(check, code, root))
                write_json(root / RESULTS, results)
    finally:
        code = hash_code(root)
        rows = [find_result(results, target, code) for target in targets]
        print(format_table(["Check", "Code", "Result", "Detail"], map(msgspec.structs.astuple, rows)), end="")
    return 0 if all(row.state == "passed" for row in rows) else 1


def hash_code(root: Path) -> str:
    """Return a hash of the working tree's code, committed or not."""
    listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    git = subprocess.run(listing, cwd=root, capture_output=True, check=False)
    if git.returncode:
        raise TocsinError(f"git cannot list the files ({os.fsdecode(git.stderr).strip()}); use a clone")
    digest = hashlib.sha256()
    for name in sorted(os.fsdecode(git.stdout).split("\0")):
        file = root / name
        if UNHASHED.fullmatch(name) or not (file.is_file() or file.is_symlink()):
            continue
        content = bytes(file.readlink()) if file.is_symlink() else RELEASE_LIST.sub(b"", file.read_bytes())
        digest.update(os.fsencode(name) + hashlib.sha256(content).digest())
    return digest.hexdigest()[:12]


def find_result(results: Sequence[Result], target: str, code: str) -> Result:
    """Return a check's latest result on this code, or else the reason why it has none."""
    runs = [result for result in results if result.target == target]
    if current := [result for result in runs if result.code == code]:
        return current[-1]
    if runs:
        return Result(target, runs[-1].code, "out of date", f"was {runs[-1].state}: {runs[-1].detail}")
    return Result(target, code, "skipped", "not run to its end yet")


def run_check(check: Check, code: str, root: Path) -> Result:
    """Run a check, from where it stopped on this code."""
    if missing := [need for need in check.programs if not any(map(shutil.which, need.split(" or ")))]:
        return Result(check.target, code, "skipped", f"needs {', '.join(missing)}")
    folder = root / FOLDER / code / check.target
    require_folder(folder)
    # Even an empty ARGS is passed, because make would otherwise inherit that of "make release-check".
    arguments = check.arguments.format(folder=folder.relative_to(root))
    print(f"release-check: make {check.target}", flush=True)
    began = time.monotonic()
    try:
        status = subprocess.call(["make", check.target, f"ARGS={arguments}"], cwd=root)
    finally:
        if has_changed := hash_code(root) != code:
            shutil.rmtree(folder)
    if has_changed:
        return Result(check.target, code, "out of date", "the code changed during the run")
    (folder / FAULT_PROGRESS).unlink(missing_ok=True)  # resuming a finished run would only repeat its verdict
    if status == 0 and (folder / SKIPPED).exists() and (reasons := (folder / SKIPPED).read_text(encoding="utf-8")):
        return Result(check.target, code, "skipped", f"{reasons}; no test failed")
    minutes = (time.monotonic() - began) / 60
    return Result(check.target, code, "failed" if status else "passed", f"{minutes:.0f} min")


if __name__ == "__main__":
    command.run(main, "release-check")
