"""Makes a job split micro-batches of a test's size. As a program, this runs ``tocsin`` in that way.

A job that may not split at all, such as one with shards, still does not.
"""

from collections import Counter
from pathlib import Path

PIECE_SIZE = 7
FILE = "split-passes"


def force_splits(folder, patch=setattr, choose=lambda: PIECE_SIZE):
    """Replace the choice of the pieces' size, and note in the folder who commits each split pass."""
    from tocsin.stream.queries.parallelism.splitter import RangeSplitter
    from tocsin.stream.queries.pass_planner import PassPlanner

    def noting(committer):
        plan = getattr(PassPlanner, f"plan_for_{committer}")

        def note_and_plan(self, *arguments):
            if arguments[-1]:  # the pieces
                with (folder / FILE).open("a") as file:
                    print(committer, file=file)
            return plan(self, *arguments)

        return note_and_plan

    patch(RangeSplitter, "_choose", lambda splitter, *_: choose() if splitter._heap_bytes() else None)
    for committer in ("driver", "tasks"):
        patch(PassPlanner, f"plan_for_{committer}", noting(committer))


def split_passes(folder):
    """Count the split passes of the jobs in a folder, by who commits them."""
    return Counter((folder / FILE).read_text().split() if (folder / FILE).exists() else ())


def with_forced_splits(command):
    """Return the command of a job's process, changed to run this program."""
    return [*command[: command.index("-m")], __file__, *command[command.index("--config") :]]


if __name__ == "__main__":
    import sys

    from tocsin.stream.apps.cli.main import main

    force_splits(Path(sys.argv[sys.argv.index("--config") + 1]).parent)
    sys.exit(main())
