"""Entry point of ``python -m benchmarks.scale``."""

from benchmarks.scale.run import main
from benchmarks.support.command import run

if __name__ == "__main__":
    run(main)
