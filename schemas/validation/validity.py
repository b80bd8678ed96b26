"""Warnings about validity periods that their authors probably did not intend."""

from __future__ import annotations

from typing import Final

from tocsin.schemas.functions.instants import format_instant
from tocsin.schemas.records import Subscription

UNSET_END_WARNING: Final = (
    "not_after is in the year 1, so the subscription has expired and matches nothing; Go writes an unset time.Time "
    "like this, so use a *time.Time and leave it nil"
)

_YEAR_2: Final = -62_104_060_800_000_000
_PRESENT: Final = range(10**15, 4 * 10**15)
"""The instants from 2001 to 2096."""


def has_unset_end(subscription: Subscription) -> bool:
    """Return whether ``not_after`` is in the year 1, as the zero value of a time is in Go and .NET."""
    return subscription.not_after is not None and subscription.not_after < _YEAR_2


def describe_odd_bound(subscription: Subscription) -> str | None:
    """Return a warning if a bound is an unset time, or an epoch that was read in too small a unit."""
    if has_unset_end(subscription):
        return UNSET_END_WARNING
    if subscription.not_after == 0:
        return (
            "not_after is the start of 1970, so the subscription has expired and matches nothing; a client may write "
            "an unset time like this, so omit the field or make it null"
        )
    for name, bound in (("not_after", subscription.not_after), ("not_before", subscription.not_before)):
        for factor in (1000, 1_000_000):
            if bound is not None and bound * factor in _PRESENT:
                effect = "has expired" if name == "not_after" else "is in effect already"
                return (
                    f"{name} is in 1970, so the subscription {effect}; if {format_instant(bound * factor)} is meant, "
                    f"an epoch was read in the wrong unit, so multiply it by {factor:,}"
                )
    return None


def describe_last_day(day: str) -> str:
    """Return the warning for a date in ``not_after``, which may have an offset."""
    zone = day[10:] or "Z, or with your zone's offset instead of Z"
    return (
        f"not_after is the date {day}, so the subscription ends at midnight as that day begins; to include the day, "
        f"write {day[:10]}T23:59:59.999999{zone}"
    )
