"""Decides whether a handler that catches every `Exception` may blame its input."""

from tocsin.schemas.errors import first_line
from tocsin.schemas.state_errors import DependencyError
from tocsin.schemas.validation.interruptions import raise_if_interrupted


def raise_unless_bad_input(error: Exception) -> None:
    """Raise if an error comes from a signal handler or a broken installation, which must reject no valid record."""
    raise_if_interrupted(error)
    if isinstance(error, DependencyError):
        raise error
    if _is_failed_import(error):
        raise DependencyError(
            f"a module cannot be imported ({type(error).__name__}: {first_line(error):.200}); the input is not at "
            "fault; install Tocsin and its dependencies again"
        ) from error


def _is_failed_import(error: BaseException) -> bool:
    """Whatever a module raises during a lazy import, Python makes an `ImportError` its cause."""
    cause = error.__cause__
    return isinstance(error, ImportError) or (cause is not None and cause is not error and _is_failed_import(cause))
