"""Software prefetch, which Numba does not provide. It does nothing when the JIT is off.

A loop that reads random rows overlaps only a few cache misses by itself. Prefetching a few dozen iterations ahead keeps
many more in flight.
"""

from __future__ import annotations

from llvmlite import ir
from numba import types
from numba.extending import intrinsic, overload

from tocsin.index.primitives.jit.instructions import address

LINE = 16
"""int32 elements per cache line."""


def prefetch(array, row):  # type: ignore[no-untyped-def]
    """Prefetch the start of ``array[row]``. The index must not be negative, but may be past the end."""


@overload(prefetch)
def _prefetch(array, row):  # type: ignore[no-untyped-def]
    return lambda array, row: _fetch(array, row)  # type: ignore[call-arg]


@intrinsic
def _fetch(_typing, array, row):  # type: ignore[no-untyped-def]
    """Emit ``llvm.prefetch`` for a read, with the highest locality (L1), into the data cache."""

    def generate(context, builder, signature, arguments):  # type: ignore[no-untyped-def]
        row = context.cast(builder, arguments[1], signature.args[1], types.intp)
        start = address(context, builder, signature.args[0], arguments[0], [row], ir.IntType(8))
        number = ir.IntType(32)
        shape = ir.FunctionType(ir.VoidType(), [start.type, number, number, number])
        function = builder.module.declare_intrinsic("llvm.prefetch", [start.type], shape)
        builder.call(function, [start, number(0), number(3), number(1)])
        return context.get_dummy_value()

    return types.void(array, row), generate
