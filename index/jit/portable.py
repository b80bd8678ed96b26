"""The portable compilation target, whose cached kernels serve every x86-64 processor with AVX2."""

from __future__ import annotations

import os
import warnings

from numba import config
from numba.core.codegen import get_host_cpu_features
from numba.core.registry import cpu_target

PORTABLE_VARIABLE = "TOCSIN_PORTABLE"

_FEATURES = "+avx,+avx2,+bmi,+bmi2,+cx16,+f16c,+fma,+lzcnt,+movbe,+popcnt,+sahf,+sse3,+sse4.1,+sse4.2,+ssse3,+xsave"


def select_target() -> None:
    """Make Numba compile for x86-64-v3 if `PORTABLE_VARIABLE` asks for it and this processor can run such code."""
    if os.environ.get(PORTABLE_VARIABLE, "") in ("", "0") or "NUMBA_CPU_NAME" in os.environ:
        return
    if not set(_FEATURES.split(",")) <= set(get_host_cpu_features().split(",")):
        return
    if "_toplevel_target_context" in vars(cpu_target):  # it has fixed the processor's features
        warnings.warn(f"{PORTABLE_VARIABLE} is ignored; import tocsin.Matcher before using Numba", stacklevel=1)
    else:
        # Not attributes of ``config``, which Numba resets from the environment.
        os.environ.update(NUMBA_CPU_NAME="x86-64-v3", NUMBA_CPU_FEATURES=_FEATURES)
        config.reload_config()
