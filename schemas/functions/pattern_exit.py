"""Keeps daemon threads out of RE2 while the interpreter shuts down.

RE2's binding releases the GIL for a match, and takes it back in a C++ destructor. Python 3.11 ends a daemon thread that
asks for the GIL during the shutdown by unwinding its stack, and unwinding through a destructor aborts the process.
Nothing here runs before the exit, so a match costs no more than it otherwise would.
"""

from __future__ import annotations

import atexit
import sys
import threading
import time
from collections.abc import Callable
from typing import Any, Final

import re2

MAX_WAIT_SECONDS: Final = 5.0
"""How long the exit waits for the matches that have begun."""


def guard_exit() -> None:
    """Arrange that no other thread is inside RE2 once the exit handlers have run."""
    atexit.register(_LastHandler().arm)


class _LastHandler:
    """Acts when `atexit` drops its handlers, which is after all have run. One of them may wait for a daemon thread."""

    _is_armed = False

    def arm(self) -> None:
        self._is_armed = True  # a forked child may drop the handlers without running them

    def __del__(self) -> None:
        if self._is_armed and len(sys._current_frames()) > 1:
            _stop_other_threads()


def _stop_other_threads() -> None:
    """Make other threads wait forever at their next match, and wait until they have finished their present one."""
    own, pattern_class = threading.get_ident(), type(re2.compile(""))
    for owner, name in ((re2.Set, "Match"), (pattern_class, "fullmatch"), (pattern_class, "search")):
        setattr(owner, name, _only_in_thread(own, getattr(owner, name)))
    deadline = time.monotonic() + MAX_WAIT_SECONDS
    while time.monotonic() < deadline and any(frame.f_globals is vars(re2) for frame in sys._current_frames().values()):
        time.sleep(0.001)


def _only_in_thread(thread: int, method: Callable[..., Any]) -> Callable[..., Any]:
    def guarded(*arguments: Any, **named: Any) -> Any:
        if threading.get_ident() != thread:
            threading.Event().wait()
        return method(*arguments, **named)

    return guarded
