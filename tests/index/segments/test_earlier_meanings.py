"""The stored subscriptions of release 0.9.0 have their present meaning at once, and no later rewrite changes it.

The directory is ``Matcher.save`` of that release.
"""

import json
import shutil
from datetime import UTC, datetime

import pytest

from tests.support.index.golden import DATA
from tocsin import Matcher
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.updates.rebuilds.compaction import compact, due_merges
from tocsin.schemas.codecs.json_codec import decode_subscription, encode_subscription
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.semantics.reference.oracle import match_subscription

pytestmark = pytest.mark.core

NOON = datetime(2026, 5, 31, 12, tzinfo=UTC)
EXPECTED = [
    ({"error": 1, "code": "abc", "n": 2}, ["class", "scope"]),
    ({"error": 1, "code": "123", "n": 2}, []),
    ({"error": 1, "code": "^"}, ["class", "only-sign"]),
    ({"error": 1, "bid": 1.13}, ["sum"]),
    ({"error": 1, "at": "2026-06-01 10:00:00"}, ["time"]),
    ({"error": 1, "zip": 1067}, ["mistake"]),
    ({"error": {"code": 5}, "day": 1}, ["null"]),  # they were stored as "not exists", and as midnight
]


@pytest.fixture(params=["opened", "merged"])
def matcher(request, tmp_path):
    root = shutil.copytree(DATA / "saved-meanings-11", tmp_path / "index")
    if request.param == "merged":
        assert compact(root, BlockEngine())
        assert due_merges(root) == []
    return Matcher.load(root)


def test_the_index_the_oracle_and_the_stored_records_agree(matcher):
    stored = [one for live in matcher._snapshot().segments for one in live.segment.rows.subscriptions()]
    restored = [decode_subscription(one.id, encode_subscription(one)) for one in stored]
    assert restored == stored
    assert len(stored) == 9
    for fields, ids in EXPECTED:
        event = decode_event(json.dumps(fields).encode(), int(NOON.timestamp() * 10**6))
        assert sorted(one.id for one in stored if match_subscription(one, event) is not None) == ids
        assert sorted(match.id for match in matcher.match(fields, time=NOON)) == ids


def test_until_is_stored_as_text_and_so_has_the_present_meaning(matcher):
    results = matcher.notify([{"n": 1, "error": None}, {"n": 0, "error": {"code": 5}}], [NOON, NOON])
    assert [[alert.status for alert in alerts if alert.id == "until"] for alerts in results] == [
        ["firing"],
        ["resolved"],
    ]
