"""Lets a class of the job accept the shorter constructor calls of earlier releases.

The class declares all its collaborators as required, so the type checker holds the job to them. The stand-ins for an
old call are in `tocsin._compat.stand_ins`, which is imported only when a program makes one.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from functools import wraps
from importlib import import_module
from typing import Any, TypeVar

Class = TypeVar("Class", bound=type[Any])


def keep_old_calls(*, may_end_before: str, retired: Mapping[int, str] = {}) -> Callable[[Class], Class]:
    """Return a class decorator that makes a parameter of the constructor, and all later ones, optional at run time.

    ``retired`` has the parameters that the class no longer takes, by their position. Only the stand-ins read them.
    """

    def decorate(class_: Class) -> Class:
        initialise = class_.__init__
        parameters = list(inspect.signature(initialise).parameters.values())
        first = [one.name for one in parameters].index(may_end_before)
        added = {one.name: one.replace(default=None) for one in parameters[first:] if one.default is one.empty}
        parameters = [added.get(one.name, one) for one in parameters]
        for position, name in sorted(retired.items()):
            parameters.insert(position + 1, inspect.Parameter(name, parameters[0].kind, default=None))  # after self
        signature = inspect.Signature(parameters)

        @wraps(initialise)
        def complete(*args: Any, **kwargs: Any) -> None:
            given = signature.bind(*args, **kwargs).arguments
            if not added.keys() <= given.keys():
                stand_ins = import_module("tocsin._compat.stand_ins").STAND_INS[class_.__name__](given)
                given |= {name: stand_ins[name] for name in added if given.get(name) is None}
            initialise(**{name: value for name, value in given.items() if name not in retired.values()})

        complete.__signature__ = signature  # type: ignore[attr-defined]
        class_.__init__ = complete
        return class_

    return decorate
