"""The job of a training. Unlike ``tocsin run``, it waits for its JVM, and turns what that has recorded into a cache."""

import subprocess
import sys
from pathlib import Path

from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.driver import job
from tocsin.stream.spark.aot_launch import assembly_command
from tocsin.stream.spark.shims import connect_gateway


def main(settings_file: Path, output: Path) -> None:
    """Run the job until SIGTERM. Afterwards, ``output`` exists only if it is a whole cache."""
    try:
        job.run(load_settings(settings_file))
    except TocsinError as error:
        sys.exit(str(error))
    java = connect_gateway().proc
    java.stdin.close()  # makes the JVM write its recording and exit
    if code := java.wait():
        sys.exit(f"Spark's JVM has exited with the code {code}")
    unfinished = output.with_suffix(".part")
    if code := subprocess.run(assembly_command(java.args, unfinished), check=False).returncode:
        sys.exit(f"the JVM that assembles the cache has exited with the code {code}")
    unfinished.rename(output)


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
