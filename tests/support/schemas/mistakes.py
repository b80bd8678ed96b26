"""Lists the mistakes of a record, including those for which it is rejected."""

import json

from tocsin.schemas.codecs.json_codec import decode_fields
from tocsin.schemas.codecs.wire_subscription import to_subscription
from tocsin.schemas.limits import DEFAULT_LIMITS
from tocsin.schemas.semantics.lint.analysis import find_mistakes


def mistakes_of(record):
    members, tree = decode_fields(json.dumps(record).encode(), DEFAULT_LIMITS)
    found = []
    subscription = to_subscription("s", members, tree, DEFAULT_LIMITS, found.append)
    return found + find_mistakes(subscription, members)
