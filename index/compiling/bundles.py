"""Bundles: named tuples of arrays that kernels hand to each other by address.

Numba hands a tuple over item by item, and an array as seven words or more: a call with all that the block engine looks
at has over 600 arguments. A bundle is laid out once, when Python calls a kernel, and is one pointer from there on.
Kernels read its fields by name. They cannot make a bundle or return one to Python, so none outlives the call.
"""

from __future__ import annotations

import zlib
from typing import Any, TypeVar

from llvmlite import ir
from numba.core import cgutils, types
from numba.core.typing.templates import AttributeTemplate
from numba.extending import (
    NativeValue,
    infer_getattr,
    lower_getattr_generic,
    models,
    register_model,
    typeof_impl,
    unbox,
)

Kind = TypeVar("Kind", bound=type)


class Bundle(types.Type):
    """Numba's type of a pointer to a named tuple, whose type is ``held``; tuples in it lie in it."""

    def __init__(self, held: Any) -> None:
        self.held = held
        super().__init__(f"&{held}")

    @property
    def key(self) -> Any:
        """What tells types apart."""
        return self.held

    @property
    def mangling_args(self) -> tuple[str, tuple[()]]:
        """What stands for it in the names of compiled functions; its own name has thousands of letters."""
        return f"{self.held.instance_class.__name__}_{zlib.crc32(self.name.encode()):x}", ()


def bundle(kind: Kind) -> Kind:
    """Let kernels take a class of named tuples, and the named tuples in them, by address."""
    typeof_impl.register(kind)(lambda value, context: Bundle(_laid_out(value, context)))
    return kind


def _laid_out(value: Any, context: Any) -> Any:
    """Return the type that a value has inside a bundle."""
    if isinstance(value, tuple):
        return types.BaseTuple.from_types([_laid_out(item, context) for item in value], type(value))
    return typeof_impl(value, context)


@register_model(Bundle)
class _Model(models.PrimitiveModel):
    def __init__(self, manager: Any, kind: Bundle) -> None:
        super().__init__(manager, kind, manager.lookup(kind.held).get_value_type().as_pointer())  # type: ignore[no-untyped-call]

    def from_argument(self, builder: Any, value: Any) -> Any:
        # Nothing writes to a bundle. Unless LLVM knows, it reads an array's address anew after every store.
        if isinstance(value, ir.Argument):
            value.add_attribute("noalias")
        return value


@unbox(Bundle)  # type: ignore[untyped-decorator]
def _unbox(kind: Bundle, value: Any, call: Any) -> NativeValue:
    if call.context.enable_nrt:
        raise TypeError("only kernels take bundles: a function that counts references would never free their arrays")
    held = call.unbox(kind.held, value)
    return NativeValue(cgutils.alloca_once_value(call.builder, held.value), held.is_error, held.cleanup)


def _field_type(kind: Bundle, name: str) -> Any:
    field = kind.held[kind.held.fields.index(name)]
    return Bundle(field) if isinstance(field, types.BaseNamedTuple) else field


@infer_getattr
class _Fields(AttributeTemplate):
    key = Bundle

    def generic_resolve(self, kind: Bundle, name: str) -> Any:  # type: ignore[override]
        return _field_type(kind, name) if name in kind.held.fields else None


@lower_getattr_generic(Bundle)  # type: ignore[untyped-decorator]
def _field(context: Any, builder: Any, kind: Bundle, value: Any, name: str) -> Any:
    place, field = cgutils.gep_inbounds(builder, value, 0, kind.held.fields.index(name)), _field_type(kind, name)
    return place if isinstance(field, Bundle) else builder.load(place)
