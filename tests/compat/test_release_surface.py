"""Everything that a release offered is still there: names, arguments, flags, settings, routes and codes."""

import pickle
import subprocess
import sys
from enum import EnumType
from importlib import import_module
from pathlib import Path
from typing import get_origin

import pytest

import tocsin
from benchmarks.support.releases import RELEASED_COMMITS
from tests.compat import surface
from tocsin._compat.finder import MODULES, PACKAGES
from tocsin._compat.moved import MOVED
from tocsin.index.updates.rebuilds import merge

pytestmark = pytest.mark.core

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
RELEASED = [line for commit in RELEASED_COMMITS for line in (HERE / f"{commit}.txt").read_text().splitlines()]

NEW_DEFAULTS = {"setting job.max_events_per_batch 20000": "setting job.max_events_per_batch None"}
"""Defaults that CHANGELOG.md lists as changed. The old value is still accepted, with its old meaning."""


def released(*kinds):
    lines = [line for line in RELEASED if line.startswith(kinds)]
    assert lines
    return lines


def accepts_old_calls(old, new):
    """Old parameters keep their names, positions and defaults; added parameters are optional."""
    positional = [name for name in old if name[0] not in ":*"]
    kept = all(now in (before, f"{before}=") for before, now in zip(positional, new, strict=False))
    present = all(name in new or f"{name}=" in new for name in old)
    return kept and present and all(name in old or name.endswith("=") or name[0] == "*" for name in new)


def test_functions_classes_and_constants_keep_their_import_paths_and_arguments():
    broken = []
    for line in released("python "):
        _, module, name, *parameters = line.split()
        try:
            value = surface.resolve(module, name)
        except (ImportError, AttributeError) as error:
            broken.append(f"{module}.{name}: {error}")
        else:
            now = surface.parameters(value)
            # The signature of an enumeration or a type alias is Python's, and differs between its versions.
            if not (isinstance(value, EnumType) or get_origin(value) or accepts_old_calls(parameters, now)):
                broken.append(f"{module}.{name}: {parameters} became {now}")
    assert broken == []


def test_an_old_path_and_its_new_path_are_the_same_module():
    assert [old for old in MODULES.keys() - PACKAGES if import_module(old) is not import_module(MODULES[old])] == []


def test_a_moved_module_is_the_same_module_under_its_old_path():
    moved = {f"tocsin.{old}": import_module(f"tocsin.{new}") for old, new in MOVED.items()}
    modules = {old: new for old, new in moved.items() if not hasattr(new, "__path__")}
    assert [old for old, new in modules.items() if import_module(old) is not new] == []


def test_the_modules_of_a_moved_package_keep_their_paths_and_no_other_path_appears():
    assert pickle.loads(b"ctocsin.stream.client.results\nReceipt\n.") is tocsin.Receipt
    assert __import__("tocsin.index.indexing", fromlist=["merge"]).merge is merge
    with pytest.raises(ModuleNotFoundError, match=r"tocsin\.index\.indexing\.absent"):
        import_module("tocsin.index.indexing.absent")


@pytest.mark.parametrize(
    ("kinds", "present"),
    [
        (("command ", "flag ", "argument "), surface.flags),
        (("setting ",), surface.settings),
        (("route ", "metric "), surface.routes_and_metrics),
        (("api ",), surface.api_routes),
        (("reason ",), lambda: surface.reason_codes(ROOT / "docs/records.md", ROOT / "docs/reason-codes.md")),
    ],
    ids=["flags", "settings", "routes and metrics", "HTTP API", "reason codes"],
)
def test_the_released_interface_is_still_offered(kinds, present):
    assert {NEW_DEFAULTS.get(line, line) for line in released(*kinds)} - set(present()) == set()


def test_a_program_written_for_the_release_prints_the_same(tmp_path):
    printed = subprocess.check_output([sys.executable, HERE / "old_program.py", "idx"], cwd=tmp_path, text=True)
    assert printed.splitlines() == [
        "[b'late', b'jfk'] [2.0, 1.0] {0: 2}",
        "['late', 'jfk'] 3",
        "filter.syntax line 1, column 5",
        "True",
    ]


@pytest.mark.parametrize("in_checkout", [False, True])
@pytest.mark.parametrize(
    ("module", "option"),
    [("stream.cli", "--config"), ("tocsin.stream.cli", "--config"), ("index.compaction_process", "--watch")],
)
def test_old_entry_points_run(module, option, in_checkout, tmp_path):
    command = [sys.executable, "-m", module, "--help"]
    assert option in subprocess.check_output(command, cwd=ROOT if in_checkout else tmp_path, text=True)


def test_the_old_names_do_not_hide_a_namespace_package_of_the_application(tmp_path):
    (tmp_path / "stream").mkdir()
    (tmp_path / "stream" / "settings.py").write_text("OWNER = 'application'")
    command = [sys.executable, "-c", "import stream.settings; print(stream.settings.OWNER)"]
    assert subprocess.check_output(command, cwd=tmp_path, text=True) == "application\n"
