"""A time limit for everything that a block of code waits for, without passing it through every call.

The limit is in a context variable, so it follows a request of the server into its thread. Without one, each wait has
only its own limit.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass

from tocsin.schemas.errors import TocsinError


@dataclass
class _Deadline:
    end: float


_current: ContextVar[_Deadline | None] = ContextVar("deadline", default=None)


@contextmanager
def within(seconds: float) -> Iterator[None]:
    """Limit the waits of a block. A thread that inherits the limit and outlives the block has no time left."""
    deadline = _Deadline(time.monotonic() + left(seconds))
    token = _current.set(deadline)
    try:
        yield
    finally:
        deadline.end = -math.inf
        _current.reset(token)


def left(most: float = math.inf) -> float:
    """Return the seconds until the deadline, between 0 and ``most``."""
    deadline = _current.get()
    return most if deadline is None else max(0.0, min(most, deadline.end - time.monotonic()))


def has_passed() -> bool:
    """Return whether there is a deadline and no time is left."""
    return left() == 0


@contextmanager
def holding(lock: threading.Lock | threading.Semaphore, awaited: str) -> Iterator[None]:
    """Hold a lock, or raise `TocsinError` at the deadline. ``awaited`` names the holders' work for that error."""
    if has_passed() or not lock.acquire(timeout=left(threading.TIMEOUT_MAX)):
        raise TocsinError(f"timed out waiting for {awaited}; check 'tocsin status', or allow a longer timeout")
    try:
        yield
    finally:
        lock.release()
