"""Stops the build of a tree that has lost its symbolic links, which would give a wheel without most of the code."""

import sys
from pathlib import Path

for package in ("schemas", "index", "stream"):
    if not Path(__file__).with_name("src").joinpath("tocsin", package, "__init__.py").is_file():
        sys.exit(
            f"tocsin: src/tocsin/{package} is missing, because this tree has lost its symbolic links, as with some "
            "unzippers; run 'sh deploy/links.sh' in the tree's top folder, or use git clone"
        )

if __name__ == "__main__":
    from setuptools import setup

    setup()
