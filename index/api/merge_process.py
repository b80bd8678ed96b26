"""Runs one merge of segments in memory in a child process, which ends with the merge.

A thread would not do. A merge is mostly Python code, so a match would wait for the interpreter's lock after each of its
kernels. The child's standard input is an unnamed temporary file with the request, to which it appends the result. So no
thread serves a pipe, a crash leaves nothing, and a module that prints cannot damage the result.
"""

from __future__ import annotations

import os
import pickle
import subprocess
import sys
import tempfile
import threading
import weakref
from collections.abc import Sequence
from typing import IO

from tocsin._distribution import VERSION
from tocsin.index.api.memory_segments import merge_segments
from tocsin.index.contract.engine import Engine
from tocsin.index.jit.compilation import child_environment, find_interpreter
from tocsin.index.search.reader import LiveSegment
from tocsin.index.segments.segment import Segment
from tocsin.index.storage.array_file import FORMAT
from tocsin.index.tools.parent_process import exit_with_parent
from tocsin.schemas.functions.texts import analyser, set_analyser

_RELEASE = f"{VERSION}/{FORMAT}"
"""The child must be the same release, although the installed one may have been upgraded meanwhile."""


class MergeProcess:
    """A running merge. The child is killed when this object is dropped, or when the program exits.

    Attributes
    ----------
    inputs
        The segments by name, with their deletions at the start.

    Raises
    ------
    OSError
        The child cannot be started.
    """

    def __init__(self, engine: Engine, inputs: Sequence[LiveSegment]) -> None:
        self.inputs = {live.segment.info.name: live for live in inputs}
        self._owner = os.getpid()
        command = [find_interpreter(), "-P", "-m", __name__, str(self._owner), _RELEASE, analyser()]
        self._file = tempfile.TemporaryFile(buffering=0)  # noqa: SIM115
        try:
            with open(self._file.fileno(), "wb", closefd=False) as request:
                contents = [(live.segment.content(with_index=False), live.dead) for live in inputs]
                pickle.dump((engine, contents), request, pickle.HIGHEST_PROTOCOL)
            self._result_start = self._file.tell()
            self._file.seek(0)
            self._child = subprocess.Popen(
                command,
                stdin=self._file,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,  # a failed merge is repeated in the parent, which raises its error
                env=child_environment(),
                cwd="/",
                process_group=0,  # a program may survive a Ctrl-C
            )
        except BaseException:
            self._file.close()
            raise
        weakref.finalize(self, _end, self._owner, self._child, self._file)

    @property
    def is_inherited(self) -> bool:
        """Whether this is a forked copy of the object. Only the original can wait for the child."""
        return self._owner != os.getpid()

    def is_done(self) -> bool:
        """Return whether the child has ended."""
        return self._child.poll() is not None

    def wait(self) -> None:
        """Wait until the child has ended."""
        self._child.wait()

    def result(self) -> tuple[list[Segment], list[str]] | None:
        """Return the ended child's segments and warnings, or None if it has failed."""
        self._file.seek(self._result_start)
        try:  # the exit code is no proof: it is always 0 in a program that ignores SIGCHLD
            with open(self._file.fileno(), "rb", closefd=False) as file:
                contents, warnings = pickle.load(file)
        except (EOFError, pickle.UnpicklingError):
            return None
        return [Segment.of_content(*content) for content in contents], warnings


def _end(owner: int, child: subprocess.Popen[bytes], file: IO[bytes]) -> None:
    file.close()
    if owner == os.getpid():
        child.kill()
        child.wait()
    else:
        child.returncode = 0  # otherwise Popen warns that it is still running


def _main(parent: str, release: str, analyser_name: str) -> None:
    if release != _RELEASE:
        sys.exit(1)
    threading.Thread(target=exit_with_parent, args=(int(parent),), daemon=True).start()
    set_analyser(analyser_name)
    engine, contents = pickle.load(sys.stdin.buffer)
    inputs = [(Segment.of_content(*content), deleted) for content, deleted in contents]
    warnings: list[str] = []
    merged = merge_segments(engine, inputs, warnings.append)
    with os.fdopen(sys.stdin.fileno(), "ab") as result:
        pickle.dump(([segment.content() for segment in merged], warnings), result, pickle.HIGHEST_PROTOCOL)
    os._exit(0)  # freeing the build's objects one by one would only delay the result


if __name__ == "__main__":
    _main(*sys.argv[1:])
