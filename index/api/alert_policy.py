"""The type of the argument ``alert``, for editors and type checkers."""

from collections.abc import Mapping, Sequence
from decimal import Decimal
from string.templatelib import Template
from typing import TYPE_CHECKING, Any, TypedDict  # noqa: TID251 - it chooses a type, not an import

if TYPE_CHECKING:
    _FilterText = str | Template
else:  # Pydantic has no schema for a template string, and a request cannot have one
    _FilterText = str

AlertPolicy = TypedDict(
    "AlertPolicy",
    {
        "per": str | Sequence[str],
        "cooldown": str,
        "count": int,
        "within": str,
        "distinct": str,
        "sum": str,
        "over": int | float | str | Decimal,
        "keep_window": bool,
        "on_change": bool,
        "until": _FilterText,
        "for": str,  # a keyword, which rules out the class syntax
        "repeat": str,
        "changed": str,
        "by": int | float | str,
        "silence": str,
        "expect": bool | Sequence[Mapping[str, Any]],
        "resolved": bool,
        "epoch": str,
        "at_most": int,
    },
    total=False,
)
"""The options of an alert policy. ``docs/alerts.md`` defines them."""

# By default Pydantic drops a misspelt option, which would change the policy.
AlertPolicy.__pydantic_config__ = {"extra": "forbid"}  # type: ignore[attr-defined]
