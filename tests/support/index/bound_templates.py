"""Binds subscriptions to the loader's templates, and compares them with the reference decoder's."""

import json

from tocsin.index.engines.registry import engine_named
from tocsin.index.primitives.columns.byte_rows import ByteRows
from tocsin.index.updates.loading import loader
from tocsin.schemas.codecs.json_codec import decode_subscription, encode_subscription
from tocsin.schemas.limits import DEFAULT_LIMITS


def bind(bodies, engine="block", **options):
    """Return the bound rows of each template, after checking their subscriptions."""
    ids, records = [b"%d" % row for row in range(len(bodies))], [json.dumps(body).encode() for body in bodies]
    found = list(loader.Loader(engine_named(engine), DEFAULT_LIMITS, **options).bind(*map(ByteRows.of, (ids, records))))
    for rows, stored, stamp in found:
        expected = [decode_subscription(str(row), records[row]) for row in rows]
        assert stored.subscriptions() == expected
        assert stamp.encode().to_list() == list(map(encode_subscription, expected))
    return [one.rows.tolist() for one in found]
