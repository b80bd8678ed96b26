"""Entry point of ``python -m benchmarks.churn``."""

from benchmarks.churn.run import main
from benchmarks.support.command import run

if __name__ == "__main__":
    run(main)
