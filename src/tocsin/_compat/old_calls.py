"""Lets a class of the job accept the shorter constructor calls of earlier releases.

The class declares all its collaborators as required, so the type checker holds the job to them. The stand-ins for an
old call are in `tocsin._compat.stand_ins`, which is imported only when a program makes one.
"""

from __future__ import annotations

import inspect
from functools import wraps
from importlib import import_module
from operator import attrgetter
from typing import Any, TypeVar

Class = TypeVar("Class", bound=type[Any])

FIRST_OPTIONAL = {
    "EventBatches": "tasks",
    "SubscriptionBatches": "state",
    "QueryPlans": "counts",
    "Supervisor": "alerts",
    "StartupState": "state",
}
"""By class: the parameter before which an old call may end."""

RETIRED = {"EventBatches": {7: "subscriptions_end", 8: "causality_timeout", 10: "size", 12: "barrier"}}
"""By class: the parameters that it no longer takes, by their position. Only the stand-ins read them."""

MOVED_ATTRIBUTES = {"EventBatches": {"size": "tuner.size"}}
"""By class: the attributes that now belong to a collaborator."""


def keep_old_calls(class_: Class) -> Class:
    """Make a constructor's later parameters optional at run time, and let it accept its retired ones."""
    initialise = class_.__init__
    retired = RETIRED.get(class_.__name__, {})
    parameters = list(inspect.signature(initialise).parameters.values())
    first = [one.name for one in parameters].index(FIRST_OPTIONAL[class_.__name__])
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
    for name, path in MOVED_ATTRIBUTES.get(class_.__name__, {}).items():
        setattr(class_, name, property(attrgetter(path)))
    return class_
