"""Tells the exception of a signal handler from a failure of the code that the signal interrupted.

Time limits, such as those of task queues, raise an ordinary `Exception` from a handler, at any instruction. A fallback
that catches every `Exception` would swallow it, and blame the input.
"""

import inspect
import itertools
import traceback
from types import FrameType


def raise_if_interrupted(error: BaseException) -> None:
    """Raise the exception of a signal handler, if this is one or was caused by one."""
    frames = (frame for frame, _ in traceback.walk_tb(error.__traceback__))
    if any(itertools.starmap(_is_handler, itertools.pairwise(frames))):
        raise error
    if error.__cause__ is not None and error.__cause__ is not error:
        raise_if_interrupted(error.__cause__)


def _is_handler(caller: FrameType, callee: FrameType) -> bool:
    """Python passes the interrupted frame to a handler. This finds even one that is wrapped, or has removed itself."""
    names, rest, _, values = inspect.getargvalues(callee)
    others = values.get(rest or "")
    arguments = [*map(values.get, names), *(others if isinstance(others, tuple) else ())]
    return any(argument is caller for argument in arguments)
