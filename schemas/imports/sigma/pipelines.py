"""Loads pySigma pipelines."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from sigma.pipelines.base import Pipeline
from sigma.plugins import InstalledSigmaPlugins
from sigma.processing.pipeline import ProcessingPipeline

from tocsin._distribution import install_command
from tocsin.schemas.errors import TocsinError
from tocsin.schemas.imports.sigma.documents import describe_error


def load_pipelines(names: Sequence[str]) -> ProcessingPipeline:
    """Return one pipeline for the names of installed pipelines and the paths of files, ordered by their priority.

    Raises
    ------
    TocsinError
        A pipeline cannot be loaded.
    """
    if not names:
        return ProcessingPipeline()
    plugins = _discover_plugins()
    try:
        return plugins.get_pipeline_resolver().resolve(list(names))
    except Exception as error:
        installed = ", ".join(sorted(plugins.pipelines)) or f"there is none; try {install_command('sigma-windows')}"
        raise TocsinError(
            f"cannot load the pipelines: {describe_error(error)}; pass a pipeline file, or the name of an installed "
            f"pipeline ({installed})"
        ) from error


def _discover_plugins() -> InstalledSigmaPlugins:
    """In pySigma 1.5, all functions decorated with ``@Pipeline`` share one object, so ``sysmon`` would be a test's."""
    decorator: Any = Pipeline
    shared = vars(decorator)["__new__"]
    decorator.__new__ = lambda kind, *args, **kwargs: object.__new__(kind)
    try:
        return InstalledSigmaPlugins.autodiscover(include_backends=False, include_validators=False)
    finally:
        decorator.__new__ = shared
