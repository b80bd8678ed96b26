"""Resolves lazy imports in advance, where their first use would be too late to fail or to wait."""

from types import ModuleType


def resolve_lazy_imports(module: ModuleType) -> None:
    """Import now what a module imports lazily."""
    for name in list(vars(module)):
        getattr(module, name)
