"""Builds a Linux x86-64 wheel for the running Python, with portable kernels inside.

Tocsin's dependencies must be installed. The kernels are compiled from scratch in a copy of the source, so nothing of
the checkout's own cache gets into the wheel.
"""

import argparse
import os
import runpy
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).absolute().parents[1]

DESCRIBE = """
from tocsin.index.primitives.jit.folders import PREBUILT_FOLDER, writable_folder
from tocsin.index.primitives.jit.target import is_portable
print(is_portable(), writable_folder(), PREBUILT_FOLDER, sep="\\n")
"""

KERNEL_FILES = (".nbc", ".summary", ".compiled")
"""Machine code, the summaries of modules that spare a start their parsing, and the markers."""


def main() -> None:
    """Build the wheel, and print its path."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--output", type=Path, default=ROOT / "dist", help="the wheel's folder (default: dist)")
    parser.add_argument("--or-plain", action="store_true", help="leave the kernels out on a host that cannot run them")
    options = parser.parse_args()
    runpy.run_path(str(ROOT / "setup.py"))  # exits if the tree has lost its symbolic links
    with tempfile.TemporaryDirectory(prefix="tocsin-wheel-") as folder:
        project = copy_project(Path(folder))
        has_kernels = sys.platform == "linux" and add_kernels(project)
        if not has_kernels and not options.or_plain:
            sys.exit(
                "tocsin: a wheel with kernels is built on Linux, on an x86-64 processor with AVX2; "
                "pip wheel --no-deps . builds one without kernels anywhere"
            )
        wheel = build(project, has_kernels)
        options.output.mkdir(parents=True, exist_ok=True)
        print(shutil.copy(wheel, options.output))


def copy_project(folder: Path) -> Path:
    """Copy the files that a wheel is built from, with the linked packages in place."""
    shutil.copytree(ROOT / "src", folder / "src", ignore=shutil.ignore_patterns("__pycache__", "*.egg-info", ".*"))
    for name in ("pyproject.toml", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, folder)
    return folder


def add_kernels(project: Path) -> bool:
    """Compile the default engine's portable kernels into the package. Return False if this host cannot run them."""
    # Numba's variables would change the kernels, and Tocsin's the engine.
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("NUMBA_", "TOCSIN_"))}
    environment |= {"PYTHONPATH": str(project / "src"), "TOCSIN_PORTABLE": "1"}
    described = subprocess.check_output([sys.executable, "-c", DESCRIBE], cwd=project, env=environment, text=True)
    is_portable, cache, prebuilt = described.splitlines()
    if is_portable != "True":
        return False
    command = [sys.executable, "-m", "tocsin", "compile", "block", "--kernels-only"]
    subprocess.run(command, cwd=project, env=environment, check=True)
    for file in Path(cache).rglob("*"):
        if file.suffix in KERNEL_FILES:
            copy = prebuilt / file.relative_to(cache)
            copy.parent.mkdir(parents=True, exist_ok=True)
            file.rename(copy)
    return True


def build(project: Path, has_kernels: bool) -> Path:
    """Build the wheel in the project's folder. One with kernels is tagged for this platform and Python."""
    tags = f"plat_name = linux_x86_64\npython_tag = cp{sys.version_info.major}{sys.version_info.minor}\n"
    (project / "setup.cfg").write_text(f"[bdist_wheel]\n{tags if has_kernels else ''}")
    print("tocsin: packing the wheel", file=sys.stderr)
    command = [sys.executable, "-m", "pip", "wheel", "--disable-pip-version-check", "--quiet", "--no-deps", "."]
    subprocess.run([*command, "--wheel-dir", "."], cwd=project, check=True)  # pip's settings may name another folder
    (wheel,) = project.glob("*.whl")
    return wheel


if __name__ == "__main__":
    try:
        main()
    except subprocess.CalledProcessError:
        sys.exit("tocsin: the wheel could not be built; the error is above")
    except KeyboardInterrupt:
        sys.exit(130)
