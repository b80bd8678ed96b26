"""Checks a subscription before it is written, and lets a repeat pass as the job does."""

from collections.abc import Callable

from tocsin.schemas.codecs.json_codec import decode_id
from tocsin.schemas.codecs.repeats import FindAccepted, may_be_repeat, read_repeat
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.limits import NO_LIMITS, Limits
from tocsin.schemas.records import Subscription
from tocsin.schemas.semantics.lint.analysis import lint_subscription
from tocsin.schemas.validation.rejections import MistakeError
from tocsin.schemas.values import to_utf8


def find_nothing(id_: str) -> None:
    """Stand for the accepted versions where there is no job to ask."""


def admit_subscription(
    id_: str, value: bytes, limits: Limits, find_accepted: FindAccepted, warn: Callable[[str], None] | None = None
) -> Subscription:
    """Validate an id and its JSON record like `lint_subscription`, unless `tocsin.schemas.codecs.repeats` exempts them.

    The proven mistake of a repeat is a warning. ``find_accepted`` may ask the brokers, so it is called neither for a
    valid record nor for a malformed one.
    """
    key = to_utf8(id_)
    try:
        decode_id(key, limits)
        return lint_subscription(id_, value, limits, warn)
    except ValidationError as error:
        decode_id(key, NO_LIMITS)
        if not may_be_repeat(error) or (repeat := read_repeat(find_accepted(id_), value)) is None:
            raise
        if warn is not None and isinstance(error, MistakeError):
            warn(error.message)
        return repeat
