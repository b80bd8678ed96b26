"""Builds a wheel from a copy of the checkout and installs it into a new virtual environment, without a network."""

import shutil
import subprocess
import sys
import venv
from pathlib import Path

ROOT = Path(__file__).parents[2]
PACKAGES = ("schemas", "index", "stream")
PIP = (sys.executable, "-m", "pip", "--disable-pip-version-check")


def run(*command, cwd):
    done = subprocess.run(command, cwd=cwd, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def copy_checkout(folder):
    ignored = shutil.ignore_patterns("__pycache__", "*.egg-info", "build")
    for name in (*PACKAGES, "src", "skinny"):
        shutil.copytree(ROOT / name, folder / name, symlinks=True, ignore=ignored)
    for name in ("pyproject.toml", "setup.py", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, folder)
    return folder


def install_wheel(project, environment):
    """Install a project by way of its source distribution, without dependencies; return the site-packages folder."""
    folder = environment.parent
    run(
        sys.executable, "-c", f"from setuptools import build_meta; build_meta.build_sdist({str(folder)!r})", cwd=project
    )
    venv.create(environment, symlinks=True)
    (site,) = environment.glob("lib/*/site-packages")
    run(*PIP, "wheel", "--no-deps", "--no-index", "--no-build-isolation", *folder.glob("*.tar.gz"), cwd=folder)
    install = ("install", "--no-deps", "--no-index", "--no-compile", *folder.glob("*.whl"))
    run(*PIP, "--python", environment / "bin" / "python", *install, cwd=folder)
    # The kernel cache is keyed by content, so the checkout's files save a compilation.
    for cached in (ROOT / "index").glob("primitives/jit/__pycache__/kernels-*/**/*"):
        if cached.suffix in (".nbc", ".summary", ".compiled"):
            copy = site / "tocsin" / cached.relative_to(ROOT)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(cached, copy)
    return site
