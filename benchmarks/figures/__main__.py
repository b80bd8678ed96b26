"""Entry point of ``python -m benchmarks.figures``."""

from benchmarks.figures.run import main
from benchmarks.support.command import run

if __name__ == "__main__":
    run(main)
