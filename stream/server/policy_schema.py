"""Describes the field ``alert`` of a subscription on the API page. `tocsin.schemas.alerts` validates it."""

import msgspec


class AlertPolicy(msgspec.Struct, forbid_unknown_fields=True):
    """Decides which matches notify. A duration is written as ``30s``, ``10m``, ``2h`` or ``7d``.

    Attributes
    ----------
    per
        Up to four attributes, whose values form the key. Each key has its own state.
    cooldown
        The minimum time between a key's alerts, or ``forever``.
    count, within
        Requires ``count`` matches, at most 1,000, in a sliding window of the duration ``within``.
    distinct
        With ``count``: counts the different values of this attribute instead.
    on_change
        Notifies once per run of a key's matching events. It needs ``per``.
    for
        With ``on_change``: the minimum age of a run.
    silence
        Notifies when a key that has matched goes this long without a match.
    resolved
        With ``on_change`` or ``silence``: also reports the end.
    epoch
        Any text. Changing it resets the state.
    """

    per: list[str] | None = None
    cooldown: str | None = None
    count: int | None = None
    within: str | None = None
    distinct: str | None = None
    on_change: bool | None = None
    for_: str | None = msgspec.field(default=None, name="for")
    silence: str | None = None
    resolved: bool | None = None
    epoch: str | None = None
