"""Keeps the import paths of modules that have moved from one package of `tocsin` to another."""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType


def keep_modules(package: str, new_package: str, *names: str) -> None:
    """Let the old path of each of these modules resolve to the same module object as its new path."""
    sys.meta_path.append(_MovedModuleFinder({f"{package}.{name}": f"{new_package}.{name}" for name in names}))


class _MovedModuleFinder(MetaPathFinder, Loader):
    def __init__(self, moved: dict[str, str]) -> None:
        self._moved = moved

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        return ModuleSpec(name, self) if name in self._moved else None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(self._moved[module.__name__])
