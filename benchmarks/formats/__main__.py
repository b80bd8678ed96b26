"""Entry point of ``python -m benchmarks.formats``."""

from benchmarks.formats.run import main
from benchmarks.support.command import run

if __name__ == "__main__":
    run(main)
