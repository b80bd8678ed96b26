"""Entry point of ``python -m benchmarks.backlog``."""

from benchmarks.backlog.run import main
from benchmarks.support.command import run

if __name__ == "__main__":
    run(main)
