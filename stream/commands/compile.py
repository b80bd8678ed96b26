"""``tocsin compile``: fill the kernel cache in advance."""

from __future__ import annotations

from typing import Annotated

import typer

from tocsin.stream.commands.support.options import ConfigOption, SetOption, load


def compile_kernels(
    context: typer.Context,
    engines: Annotated[
        list[str] | None,
        typer.Argument(metavar="[ENGINE]...", show_default=False, help="Engines to compile. Default: job.engine."),
    ] = None,
    config: ConfigOption = None,
    overrides: SetOption = None,
) -> None:
    """Compile the matching kernels now, on all cores, so that no later start has to.

    Nothing happens if they are cached already. For an image that runs on other x86-64 processors, set
    TOCSIN_PORTABLE=1 both here and where it runs.
    """
    settings = load(context, config, overrides)
    from tocsin.stream.spark.kernel_cache import compile_engines

    compile_engines(engines or [settings.job.engine])
