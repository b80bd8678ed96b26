"""The child process of `tocsin.index.jit.compilation`, which compiles an engine's kernels on all cores.

Only a call reveals a kernel's argument types, so the kernels are compiled by running warm-up steps, in forked workers.
Steps share kernels. A worker that meets a kernel which another process is compiling abandons its step and takes another
one; the step is run again once that kernel is cached.
"""

from __future__ import annotations

import multiprocessing
import os
import shutil
import signal
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from importlib import import_module
from multiprocessing.connection import Connection, wait
from pathlib import Path
from typing import cast

from tocsin.index.jit.cache import KernelBusy, KernelCache, claim_file
from tocsin.index.jit.folders import cache_folders
from tocsin.index.jit.marker import mark, state_file

Step = Callable[[], object]

MAX_WORKERS = 16
_WORKER_BYTES = 600 << 20
_POLL_SECONDS = 0.05


def main(module: str, engine: str, lock: str) -> None:
    """Run the ``steps(engine)`` of a module and mark the engine as compiled. ``lock`` is the locked progress file."""
    if signal.getsignal(signal.SIGINT) is not signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.SIG_DFL)  # Python's handler would wait for LLVM to return
    _watch_owner()
    # In the cache, so that the next compilation removes what a killed one has left.
    scratch = Path(lock).with_name(state_file(engine, "scratch"))
    shutil.rmtree(scratch, ignore_errors=True)
    scratch.mkdir()
    tempfile.tempdir = str(scratch)
    warm_up = import_module(module)
    steps, total = warm_up.steps(engine), warm_up.code_bytes(engine)
    with Path(lock).open("r+b", buffering=0) as progress:
        for size in run_steps(steps, min(len(steps), count_workers())):
            os.pwrite(progress.fileno(), b"%.4f" % min(size / total, 0.99), 0)
    shutil.rmtree(scratch, ignore_errors=True)
    mark(engine)


def count_workers() -> int:
    """Return the number of cores, or fewer if a container's limits on CPU or memory call for that."""
    limits = [MAX_WORKERS, len(os.sched_getaffinity(0)) if sys.platform == "linux" else os.cpu_count() or 1]
    with suppress(OSError, ValueError):  # "max" is no limit
        quota, period = map(int, Path("/sys/fs/cgroup/cpu.max").read_text().split())
        limits.append(-(-quota // period))
    limits += [size // _WORKER_BYTES - 1 for size in _memory_limits()]
    if any(name.startswith("PYTHON_WORKER_FACTORY_") for name in os.environ):
        limits.append(1)  # a Spark executor has only a share of its host, and YARN enforces that without cgroups
    return max(1, min(limits))


def _memory_limits() -> Iterator[int]:
    """Yield the machine's memory, and the limits of this process's control groups and their parents, in bytes."""
    yield os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    with suppress(OSError):
        for line in Path("/proc/self/cgroup").read_text().splitlines():
            _, controllers, group = line.split(":", 2)
            name = "memory.limit_in_bytes" if controllers else "memory.max"  # versions 1 and 2
            for path in (inner := Path(group.lstrip("/")), *inner.parents):
                with suppress(OSError, ValueError):
                    yield int(Path("/sys/fs/cgroup", controllers, path, name).read_text())


def run_steps(steps: Sequence[Step], workers: int) -> Iterator[int]:
    """Run each step to its end in some worker. Yield the size in bytes of the cached kernels that they used so far."""
    pipes = [_start_worker(steps) for _ in range(workers)]
    pending: dict[int, str | None] = dict.fromkeys(range(len(steps)))  # with the file that the step waits for
    running: dict[Connection, int] = {}
    sizes: dict[str, int] = {}
    while pending or running:
        for place, pipe in enumerate(pipes):
            # Neighbouring steps share helpers, which each process compiles anew. So workers start from both ends.
            order = () if pipe in running else sorted(pending, reverse=place % 2 == 1)
            if (step := next((step for step in order if not _is_claimed(pending[step])), None)) is not None:
                del pending[step]
                running[pipe] = step
                pipe.send(step)
        for pipe in cast("list[Connection]", wait(pipes, _POLL_SECONDS)):
            try:
                message = pipe.recv()
            except EOFError:
                raise SystemExit("a compiling worker failed or was killed") from None
            if isinstance(message, dict):
                sizes |= message
                yield sum(sizes.values())
            elif message is None:
                del running[pipe]
            else:
                pending[running.pop(pipe)] = message


def _is_claimed(name: str | None) -> bool:
    with suppress(KernelBusy):
        if name is not None:
            with claim_file(name, wait=False):
                pass
        return False
    return True


def _start_worker(steps: Sequence[Step]) -> Connection:
    ours, theirs = multiprocessing.Pipe()
    multiprocessing.get_context("fork").Process(target=_work, args=(steps, theirs, ours), daemon=True).start()
    theirs.close()
    return ours


def _work(steps: Sequence[Step], pipe: Connection, other_end: Connection) -> None:
    """Run the steps whose numbers arrive. Send the size of each kernel, and then None or the file to wait for."""

    @contextmanager
    def claim(name: str) -> Iterator[None]:
        with claim_file(name, wait=False):
            yield
        # This fails if the kernel could not be stored, so that the engine is not marked.
        pipe.send({name: max((folder / name).stat().st_size for folder in cache_folders() if (folder / name).exists())})

    other_end.close()
    _watch_owner()
    KernelCache.claim = staticmethod(claim)
    while True:
        try:
            step = steps[pipe.recv()]
        except EOFError:
            return
        try:
            step()
            pipe.send(None)
        except KernelBusy as busy:
            pipe.send(str(busy))


def _watch_owner() -> None:
    """Exit as soon as standard input ends. An owner that wants the work to outlive it sends each process a byte."""

    def watch() -> None:
        if not os.read(0, 1):
            os._exit(1)

    threading.Thread(target=watch, daemon=True).start()


if __name__ == "__main__":
    main(*sys.argv[1:])
