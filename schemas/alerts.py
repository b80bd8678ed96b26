"""Alert policies: their fields in a subscription record, their rules of combination, and their canonical form."""

from __future__ import annotations

import re
from difflib import get_close_matches
from typing import Any, Final

import msgspec

from tocsin.schemas.errors import ValidationError
from tocsin.schemas.limits import NO_LIMITS, Limits, describe_value, name_too_long_error, reserved_name_error

MAX_KEY_ATTRIBUTES: Final = 4
MAX_COUNT: Final = 1_000
MAX_EPOCH_LENGTH: Final = 256
MAX_DAYS: Final = 3_650

MIN_MEMORY_BYTES: Final = 100_000
DEFAULT_MEMORY_BYTES: Final = 500_000_000
MAX_MEMORY_BYTES: Final = 100_000_000_000
"""The range and the default of the limit on what policies remember, in a job and in a matcher."""

FOREVER: Final = 2**61
"""The cooldown ``forever`` in microseconds. Adding it to any time stays within 64 bits."""

_UNITS: Final = {"d": 86_400_000_000, "h": 3_600_000_000, "m": 60_000_000, "s": 1_000_000}
_DURATION = re.compile(r"([0-9]{1,12})([dhms])")


class AlertPolicy(msgspec.Struct, frozen=True):
    """A validated policy. Durations are in microseconds, and 0 stands for an option that is not set.

    ``per`` is sorted, so that policies with the same meaning are equal. ``docs/alerts.md`` defines the options.
    """

    per: tuple[str, ...] = ()
    cooldown: int = 0
    count: int = 0
    within: int = 0
    distinct: str = ""
    on_change: bool = False
    for_: int = msgspec.field(default=0, name="for")
    silence: int = 0
    resolved: bool = False
    epoch: str = ""

    @property
    def longest(self) -> int:
        """The longest of the durations."""
        return max(self.cooldown, self.within, self.for_, self.silence)


_FIELDS: Final = dict(zip(AlertPolicy.__struct_encode_fields__, AlertPolicy.__struct_fields__, strict=True))
_DURATIONS: Final = ("cooldown", "within", "for", "silence")

_NEEDS: Final = {
    "count": ("within",),
    "within": ("count",),
    "distinct": ("count",),
    "on_change": ("per",),
    "for": ("on_change",),
    "resolved": ("on_change", "silence"),
}
"""The options that need one of some others."""

_EXCLUDES: Final = {"on_change": ("count",), "silence": ("cooldown", "count", "on_change")}

_RULES: Final = ("cooldown", "count", "on_change", "silence")

_json_decoder = msgspec.json.Decoder()


def parse_policy(fields: Any, limits: Limits = NO_LIMITS) -> AlertPolicy:
    """Validate the field ``alert`` of a subscription record. A null field counts as omitted.

    Raises
    ------
    ValidationError
        ``alert.option``, ``alert.combination``, ``subscription.unknown_member`` or a code for an attribute name.
    """
    if not isinstance(fields, dict):
        raise _invalid("", f'is {describe_value(fields)}; use an object such as {{"cooldown": "10m"}}')
    options = {name: option for name, value in fields.items() if (option := _parse_option(name, value, limits))}
    for name in options:
        if clashes := [other for other in _EXCLUDES.get(name, ()) if other in options]:
            raise _contradiction(name, f"{name} cannot be combined with {clashes[0]}; use a subscription for each")
    for name in options:
        if name in _NEEDS and options.keys().isdisjoint(_NEEDS[name]):
            raise _contradiction(name, f"{name} needs {' or '.join(_NEEDS[name])}; add that, or remove {name}")
    if options.keys().isdisjoint(_RULES):
        raise _contradiction("", f"the policy has no rule; add one of: {', '.join(_RULES)}, or remove the policy")
    return AlertPolicy(**{_FIELDS[name]: option for name, option in options.items()})


def format_policy(policy: AlertPolicy) -> dict[str, Any]:
    """Return a policy as the field ``alert`` of a record. This is the inverse of `parse_policy`."""
    options = {name: option for name, field in _FIELDS.items() if (option := getattr(policy, field))}
    return {
        name: _format_duration(option) if name in _DURATIONS else list(option) if name == "per" else option
        for name, option in options.items()
    }


def encode_policy(policy: AlertPolicy) -> bytes:
    """Return a policy as JSON. Equal policies have equal bytes, which are stored and therefore must not change."""
    return msgspec.json.encode(format_policy(policy))


def decode_policy(stored: bytes) -> AlertPolicy:
    """Decode the output of `encode_policy`."""
    return parse_policy(_json_decoder.decode(stored))


def _parse_option(name: str, value: Any, limits: Limits) -> Any:
    if name not in _FIELDS:
        near = get_close_matches(name[:40].lower(), _FIELDS, 1)
        remedy = f"did you mean {near[0]}?" if near else f"expected one of: {', '.join(_FIELDS)}"
        raise ValidationError(
            "subscription.unknown_member", f"an alert policy has no field {name!r:.40}; {remedy}", f"$.alert.{name:.40}"
        )
    if value is None:
        return None
    if name in _DURATIONS:
        return _parse_duration(name, value)
    if name == "per":
        if not isinstance(value, list) or len(value) > MAX_KEY_ATTRIBUTES:
            expected = f'a list of at most {MAX_KEY_ATTRIBUTES} attributes, such as ["host"]'
            raise _invalid(name, f"is {describe_value(value)}; use {expected}")
        return tuple(sorted({_check_attribute(name, item, limits) for item in value}))
    if name == "distinct":
        return _check_attribute(name, value, limits)
    if name == "count" and (type(value) is not int or not 1 <= value <= MAX_COUNT):
        raise _invalid(name, f"is {describe_value(value)}; use a whole number from 1 to {MAX_COUNT:,}")
    if name == "epoch" and (not isinstance(value, str) or len(value) > MAX_EPOCH_LENGTH):
        raise _invalid(name, f"is {describe_value(value)}; use a string of at most {MAX_EPOCH_LENGTH} characters")
    if name in ("on_change", "resolved") and not isinstance(value, bool):
        raise _invalid(name, f"is {describe_value(value)}; use true or false")
    return value


def _check_attribute(option: str, name: Any, limits: Limits) -> str:
    if not isinstance(name, str) or not name:
        raise _invalid(option, f"has {describe_value(name)}; use the name of an attribute")
    if len(name) > limits.attribute_length:
        raise name_too_long_error(name, limits, f"$.alert.{option}")
    if name.startswith("\0"):
        raise reserved_name_error(name, f"$.alert.{option}")
    return name


def _parse_duration(name: str, value: Any) -> int:
    if name == "cooldown" and value == "forever":
        return FOREVER
    found = _DURATION.fullmatch(value) if isinstance(value, str) else None
    if found is None:
        other = ', or "forever"' if name == "cooldown" else ""
        raise _invalid(name, f'is {describe_value(value)}; use a duration such as "30s", "10m", "2h" or "7d"{other}')
    duration = int(found[1]) * _UNITS[found[2]]
    if not 0 < duration <= MAX_DAYS * _UNITS["d"]:
        raise _invalid(name, f"is {value}; use a duration from 1s to {MAX_DAYS}d, or remove the field")
    return duration


def _format_duration(duration: int) -> str:
    if duration == FOREVER:
        return "forever"
    return next(f"{duration // size}{unit}" for unit, size in _UNITS.items() if duration % size == 0)


def _invalid(name: str, problem: str) -> ValidationError:
    return ValidationError("alert.option", f"{name or 'alert'} {problem}", f"$.alert.{name}".rstrip("."))


def _contradiction(name: str, message: str) -> ValidationError:
    return ValidationError("alert.combination", message, f"$.alert.{name}".rstrip("."))
