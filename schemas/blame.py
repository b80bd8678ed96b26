"""Tells the faults of an installation from those of the input. Only the latter may reject a record."""

import traceback
from collections.abc import Iterator
from contextlib import contextmanager

from tocsin.schemas.errors import first_line
from tocsin.schemas.interruptions import raise_if_interrupted
from tocsin.schemas.state_errors import DependencyError


def raise_unless_bad_input(error: Exception) -> None:
    """Raise if an error comes from a signal handler or a broken installation. For handlers that blame the input."""
    raise_if_interrupted(error)
    if isinstance(error, DependencyError):
        raise error
    if _is_failed_import(error):
        raise _dependency_error("a module", error) from error


@contextmanager
def loading(what: str) -> Iterator[None]:
    """Blame the installation for any error of a block that loads a part of it."""
    try:
        yield
    except Exception as error:
        raise_if_interrupted(error)
        raise _dependency_error(what, error) from error


def _dependency_error(what: str, error: Exception) -> DependencyError:
    return DependencyError(
        f"{what} cannot be loaded ({type(error).__name__}: {first_line(error):.200}); the input is not at fault; "
        "install Tocsin and its dependencies again"
    )


def _is_failed_import(error: BaseException) -> bool:
    """A module can raise anything. If that has no cause, a lazy import gives it an `ImportError` as one."""
    places = (frame.f_code.co_name for frame, _ in traceback.walk_tb(error.__traceback__))
    if isinstance(error, ImportError) or "<module>" in places:
        return True
    cause = error.__cause__
    return cause is not None and cause is not error and _is_failed_import(cause)
