"""Entry point of ``python -m benchmarks.cliffs``."""

from benchmarks.cliffs.run import main
from benchmarks.support.command import run

if __name__ == "__main__":
    run(main)
