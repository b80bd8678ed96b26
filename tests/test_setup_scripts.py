"""The set-up scripts install only what is missing, and only where they may.

Their ``PATH`` holds a few tools and stubs of the installers, so they cannot change this machine. ``make bare-test``
runs the real apt-get.
"""

import os
import pty
import shutil
import subprocess
import sys
import venv
from pathlib import Path

import pytest

from tests.support.environments import Environment
from tocsin.stream.base.jvm import java

ROOT = Path(__file__).parents[1]
TOOLS = ("cat", "cp", "dirname", "env", "find", "head", "ln", "mkdir", "rm", "rmdir", "sed", "sh", "touch")
LINKS = ("src/tocsin/schemas", "src/tocsin/index", "src/tocsin/stream", "skinny/src", "skinny/LICENSE")
INSTALL = "apt-get install --yes --no-install-recommends"
NO_JAVA = "none was found; install Java 25 or newer"


class Machine:
    """A small checkout and a ``PATH``. The user is root, and installing is turned off."""

    def __init__(self, folder):
        self.tree, self.bin, self.log = folder / "a tree", folder / "bin", folder / "calls"
        self.variables = {"PATH": str(self.bin), "AUTO_INSTALL": "0"}
        self.bin.mkdir()
        self.log.touch()
        for tool in TOOLS:
            (self.bin / tool).symlink_to(shutil.which(tool))
        self.write(self.bin / "id", "echo 0")
        self.java = self.write_java(folder / "java", "25.0.3")
        self.add("apt-get", f'case $* in *jre*) cp "{self.java}" "{self.bin}" ;; esac')
        self.add("sudo", '"$@"')
        shutil.copytree(ROOT / "deploy", self.tree / "deploy")
        for name in ("setup.py", "skinny/setup.py", "LICENSE", "src/tocsin/__init__.py", *LINKS):
            (self.tree / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, self.tree / name, follow_symlinks=False)
        for package in ("schemas", "index", "stream"):
            self.write(self.tree / package / "__init__.py", "")

    def write(self, path, script):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)
        return path

    def write_java(self, path, version):
        return self.write(path, f"echo 'openjdk version \"{version}\"' >&2")

    def add(self, name, script):
        self.write(self.bin / name, f'echo "{name} $*" >> "{self.log}"\n{script}')

    def add_conda(self, name="micromamba"):
        self.add(name, f'mkdir -p "$5/bin" && cp "{self.java}" "$5/bin"')

    def allow_installing(self):
        del self.variables["AUTO_INSTALL"]

    @property
    def calls(self):
        return self.log.read_text().splitlines()

    def run(self, script, *arguments, **streams):
        streams = {"stdin": subprocess.DEVNULL, "stderr": subprocess.PIPE} | streams
        command = ["sh", f"deploy/{script}", *arguments]
        return subprocess.run(command, cwd=self.tree, env=self.variables, text=True, timeout=300, **streams)


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


@pytest.mark.parametrize("has_java_home", [False, True])
def test_a_usable_java_wins(machine, has_java_home):
    machine.allow_installing()
    machine.add_conda()
    machine.write_java(machine.tree / "bin/java" if has_java_home else machine.bin / "java", "26.0.1")
    machine.variables["JAVA_HOME"] = str(machine.tree) * has_java_home
    assert (machine.run("java.sh").returncode, machine.calls) == (0, [])


def test_a_wrong_java_home_installs_nothing_beside_a_usable_java(machine):
    machine.allow_installing()
    machine.add_conda()
    machine.write_java(machine.bin / "java", "25.0.3")
    machine.variables["JAVA_HOME"] = "/none"
    assert "no bin/java in it; unset JAVA_HOME" in machine.run("java.sh").stderr
    assert machine.calls == []


@pytest.mark.parametrize(("client", "has_old_java"), [("micromamba", False), ("mamba", True), ("conda", False)])
def test_a_conda_client_installs_java_once_from_conda_forge(machine, client, has_old_java):
    machine.allow_installing()
    machine.add_conda(client)
    if has_old_java:
        machine.write_java(machine.bin / "java", "11.0.2")
    assert [machine.run("java.sh").returncode for _ in range(2)] == [0, 0]
    options = "--override-channels --channel conda-forge openjdk=25"
    assert machine.calls == [f"{client} create --yes --quiet --prefix {machine.tree}/.venv/jdk {options}"]


def test_a_failure_of_conda_leaves_nothing_and_does_not_lead_to_apt(machine):
    machine.allow_installing()
    machine.add("conda", 'mkdir -p "$5"; exit 1')
    assert "conda could not install Java; install Java 25" in machine.run("java.sh").stderr
    assert len(machine.calls) == 1
    assert not (machine.tree / ".venv/jdk").exists()


def test_an_interrupted_conda_leaves_nothing(machine):
    machine.allow_installing()
    machine.add("conda", f'mkdir -p "$5/bin" && cp "{machine.java}" "$5/bin"; kill -TERM $PPID')
    assert machine.run("java.sh").returncode != 0
    assert not (machine.tree / ".venv/jdk").exists()


def test_root_gets_java_from_apt_and_sees_the_command(machine):
    machine.allow_installing()
    done = machine.run("java.sh")
    assert (done.returncode, machine.calls) == (0, ["apt-get update", f"{INSTALL} openjdk-25-jre-headless"])
    assert all(call in done.stderr for call in machine.calls)


@pytest.mark.parametrize(
    ("version", "java_home", "message"),
    [("1.8.0_402", "", "is Java 8, but Tocsin needs 25"), (None, "/none", "there is no bin/java in it")],
)
def test_apt_never_installs_beside_another_java(machine, version, java_home, message):
    machine.allow_installing()
    machine.variables["JAVA_HOME"] = java_home
    if version:
        machine.write_java(machine.bin / "java", version)
    done = machine.run("java.sh")
    assert (done.returncode, machine.calls) == (1, [])
    assert message in done.stderr


def test_a_user_without_a_terminal_gets_the_remedy(machine):
    machine.allow_installing()
    machine.write(machine.bin / "id", "echo 1000")
    assert NO_JAVA in machine.run("java.sh").stderr
    assert machine.calls == []


@pytest.mark.parametrize(("answer", "programs"), [("y", ["sudo", "apt-get", "apt-get"]), ("n", []), ("", [])])
def test_a_user_in_a_terminal_is_asked(machine, answer, programs):
    machine.allow_installing()
    machine.write(machine.bin / "id", "echo 1000")
    keyboard, terminal = pty.openpty()
    with os.fdopen(keyboard, "r+b", buffering=0) as user, os.fdopen(terminal) as streams:
        user.write(f"{answer}\n".encode())
        done = machine.run("java.sh", stdin=streams, stderr=streams)
        shown = b""
        while b"[y/N]" not in shown:
            shown += os.read(keyboard, 4096)
    assert INSTALL.encode() in shown
    assert (done.returncode == 0, [call.split()[0] for call in machine.calls]) == (answer == "y", programs)


@pytest.mark.parametrize("has_conda", [False, True])
def test_the_variable_turns_installing_off(machine, has_conda):
    if has_conda:
        machine.add_conda()
    assert NO_JAVA in machine.run("java.sh").stderr
    assert machine.calls == []


@pytest.mark.parametrize("may_install", [False, True])
def test_a_missing_venv_module_is_installed_and_the_jdk_is_kept(machine, may_install):
    if may_install:
        machine.allow_installing()
    machine.add("apt-get", f'touch "{machine.tree}/installed"')
    system_python = "case $2 in *base_prefix*) echo python3.15-venv ;; *ensurepip) [ -f installed ] ;; "
    system_python += 'venv) [ -f installed ] && mkdir "$3/bin" && cp "$0" "$3/bin/python" ;; esac'
    machine.write(machine.bin / "python3", system_python)
    jdk = machine.write_java(machine.tree / ".venv/jdk/bin/java", "25.0.3")
    stale = machine.write(machine.tree / ".venv/bin/tocsin", "")
    (machine.tree / ".venv/.made-by-tocsin").touch()
    done = machine.run("environment.sh", ".venv")
    assert machine.calls == ["apt-get update", f"{INSTALL} python3.15-venv"] * may_install
    assert ("install its venv module" in done.stderr) is not may_install
    assert (done.returncode == 0, jdk.exists(), stale.exists()) == (may_install, True, False)


def test_an_environment_without_pip_keeps_its_packages_and_gets_pip(machine):
    venv.create(folder := machine.tree / ".venv", symlinks=True)
    own = machine.write(folder / "bin" / "own-tool", "")
    assert machine.run("environment.sh", ".venv").returncode == 0
    assert own.exists()
    assert subprocess.run([folder / "bin/python", "-m", "pip", "--version"]).returncode == 0


def test_an_environment_that_the_script_left_unfinished_is_created_again(machine):
    machine.variables["PYTHON"] = sys.executable
    machine.write(machine.tree / ".venv/bin/python", '[ "$1" = -c ]')
    (machine.tree / ".venv/.made-by-tocsin").touch()
    assert machine.run("environment.sh", ".venv").returncode == 0
    assert (machine.tree / ".venv/bin/activate").exists()


def test_a_folder_that_the_script_did_not_create_is_never_emptied(machine):
    machine.variables["PYTHON"] = sys.executable
    own = machine.write(machine.tree / ".venv/bin/python", "exit 1")
    done = machine.run("environment.sh", ".venv")
    assert (done.returncode, own.exists()) == (1, True)
    assert "rename or delete it" in done.stderr


def test_a_failed_installation_shows_the_error_of_pip_and_the_remedy(machine):
    machine.write(machine.tree / ".venv/bin/python", '[ "$3" != install ] || { echo "no route"; exit 1; }')
    done = machine.run("environment.sh", ".venv", "demo")
    assert done.returncode == 1
    assert "no route\ntocsin: the installation failed" in done.stderr


@pytest.mark.parametrize("leftover", [None, "file", "folder"])
def test_lost_links_stop_a_build_and_are_restored(machine, leftover):
    def build(project):
        command = [sys.executable, "-c", "import runpy; runpy.run_path('setup.py')"]
        return subprocess.run(command, cwd=machine.tree / project, capture_output=True, text=True)

    for name in LINKS:
        (machine.tree / name).unlink()
        if leftover == "folder" and (ROOT / name).is_dir():
            (machine.tree / name).mkdir()
        elif leftover:
            (machine.tree / name).write_text(str((ROOT / name).readlink()))
    assert all("has lost its symbolic links" in build(project).stderr for project in (".", "skinny"))
    machine.run("environment.sh", ".venv")
    assert [(machine.tree / name).readlink() for name in LINKS] == [(ROOT / name).readlink() for name in LINKS]
    assert [build(project).returncode for project in (".", "skinny")] == [0, 0]


def test_an_exported_cdpath_does_not_lead_to_another_tree(machine, tmp_path):
    (tmp_path / "deploy").mkdir()
    machine.variables["CDPATH"] = str(tmp_path)
    done = machine.run("links.sh")
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize("has_own_java", [False, True])
def test_other_environments_get_the_java_of_this_one(machine, monkeypatch, has_own_java):
    monkeypatch.setattr(java, "FALLBACK", machine.java if has_own_java else machine.tree / "none")
    monkeypatch.setattr(java, "java_home", lambda: "/own")
    monkeypatch.delenv("JAVA_HOME", raising=False)
    environment = Environment(machine.tree)
    machine.write(environment.python, '[ "$JAVA_HOME" = /own ]')
    assert environment.succeeds() is has_own_java
