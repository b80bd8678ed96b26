"""Describes the field ``alert`` of a subscription on the API page. `tocsin.schemas.alerts` validates it."""

from typing import Any

import msgspec


class AlertPolicy(msgspec.Struct, forbid_unknown_fields=True):
    """Decides which matches notify. A duration is written as ``30s``, ``1h30m``, ``7d`` or ``1w``.

    Attributes
    ----------
    per
        An attribute or up to four, whose values form the key. Each key has its own state.
    cooldown
        The minimum time between a key's alerts, or ``forever``.
    count, within
        Requires ``count`` matches, at most 1,000, in a sliding window of the duration ``within``.
    distinct
        With ``count``: counts the different values of this attribute instead.
    on_change
        Notifies once per run of a key's matching events. It needs ``per`` or ``until``.
    for
        With ``on_change``: the minimum age of a run.
    silence
        Notifies when a key that has matched goes this long without a match.
    resolved
        With ``on_change`` or ``silence``: also reports the end.
    epoch
        Any text. Changing it resets the state.
    until
        With ``on_change``: a filter. Only an event that matches it ends a run.
    repeat
        With ``on_change``: the time after which a run notifies again.
    changed
        Notifies when this attribute's values differ from the first ones, and then from the last notified ones.
    by
        With ``changed``: the least change, such as ``5``, ``"+5"``, ``"10%"`` or ``"-10%"``.
    expect
        With ``silence``: the keys to report even if they never match. Without ``per``, it is ``true``.
    sum, over
        Notifies when this attribute's total in the window ``within`` exceeds ``over``.
    keep_window
        With ``count`` or ``sum``: an alert does not empty the window, so each further match can notify.
    at_most
        The most ``firing`` alerts of all keys together in the window ``within``, up to 1,000.
    """

    per: list[str] | str | None = None
    cooldown: str | None = None
    count: int | None = None
    within: str | None = None
    distinct: str | None = None
    on_change: bool | None = None
    for_: str | None = msgspec.field(default=None, name="for")
    silence: str | None = None
    resolved: bool | None = None
    epoch: str | None = None
    until: str | None = None
    repeat: str | None = None
    changed: str | None = None
    by: float | str | None = None
    expect: bool | list[dict[str, Any]] | None = None
    sum: str | None = None
    over: float | str | None = None
    keep_window: bool | None = None
    at_most: int | None = None
