"""Entry point of ``python -m benchmarks.scaling``."""

from benchmarks.scaling.run import main
from benchmarks.support.command import run

if __name__ == "__main__":
    run(main)
