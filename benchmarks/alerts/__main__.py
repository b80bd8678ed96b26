"""Entry point of ``python -m benchmarks.alerts``."""

from benchmarks.alerts.run import main
from benchmarks.support.command import run

if __name__ == "__main__":
    run(main)
