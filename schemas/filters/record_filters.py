"""The places of a subscription record that hold filter text: ``filter``, ``scope`` and the policy's ``until``."""

from collections.abc import Callable, Mapping
from typing import Any

from tocsin.schemas.filters.dots import to_stored_text


def convert_filters[Text](
    fields: Mapping[str, Any], kind: type[Text], convert: Callable[[Text], str]
) -> dict[str, Any]:
    """Return a copy of a record's fields in which each filter of this type is converted. The rest is not validated."""
    converted = dict(fields)
    for name in ("filter", "scope"):
        if isinstance(text := fields.get(name), kind):
            converted[name] = convert(text)
    if isinstance(policy := fields.get("alert"), Mapping) and isinstance(text := policy.get("until"), kind):
        converted["alert"] = {**policy, "until": convert(text)}
    return converted


def add_options(record: Mapping[str, Any], options: Mapping[str, Any]) -> dict[str, Any]:
    """Add fields to a record. Their filter texts keep their meaning if the record has a tree."""
    has_tree = record.get("expression") is not None
    return {**record, **(convert_filters(options, str, to_stored_text) if has_tree else options)}
