"""Checks a subscription before it is sent, and lets a repeat pass as the job will."""

from tocsin.schemas.codecs.json_codec import decode_id, decode_subscription
from tocsin.schemas.codecs.repeats import FindAccepted, read_repeat
from tocsin.schemas.codecs.wire_subscription import Warn
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.limits import LIMIT_CODES, NO_LIMITS, Limits
from tocsin.schemas.records import Subscription
from tocsin.schemas.semantics.lint.analysis import lint_subscription
from tocsin.schemas.values import to_utf8


def find_nothing(id_: str) -> None:
    """Stand for the accepted versions where there is no job to ask."""


def admit_subscription(
    id_: str,
    value: bytes,
    limits: Limits,
    find_accepted: FindAccepted,
    warn: Warn | None = None,
    may_be_stored: bool = False,
) -> Subscription:
    """Validate an id and its JSON record like `lint_subscription`, unless `tocsin.schemas.codecs.repeats` exempts them.

    ``find_accepted`` may ask the brokers, so it is called neither for a valid record nor for a malformed one.
    """
    key = to_utf8(id_)
    decode_id(key, NO_LIMITS)
    try:
        decode_id(key, limits)
        return lint_subscription(id_, value, limits, warn, may_be_stored)
    except ValidationError as error:
        if error.code not in LIMIT_CODES and not _can_decode(id_, value, limits):
            raise
        if (repeat := read_repeat(find_accepted(id_), value)) is None:
            raise
        return repeat


def _can_decode(id_: str, value: bytes, limits: Limits) -> bool:
    try:
        decode_subscription(id_, value, limits)
    except ValidationError:
        return False
    return True
