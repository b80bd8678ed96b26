"""A `Matcher` that a release has pickled opens whole.

Each has ``limits.leaves = 77`` and the two subscriptions below, and has notified of ``{"k": "a", "v": 1}`` at `START`.
"""

import pickle
from datetime import timedelta

import pytest

from tests.support.index.golden import DATA, START
from tocsin import Subscription, ValidationError

pytestmark = pytest.mark.core


@pytest.mark.parametrize("release", ["0.2.0", "0.9.0"])
def test_a_pickled_matcher_keeps_its_subscriptions_limits_and_alert_state(release):
    matcher = pickle.loads((DATA / f"matcher-{release}.pickle").read_bytes())
    assert matcher.subscriptions() == [
        Subscription("plain", "v > 0", priority=2, labels={"desk": "ops"}),
        Subscription("quiet", "v > 0", alert={"per": ["k"], "cooldown": "10m"}),
    ]
    found = matcher.notify([{"k": "a", "v": 1}, {"k": "b", "v": 1}], [START + timedelta(minutes=1)] * 2)
    assert [[one.id for one in own] for own in found] == [["plain"], ["plain", "quiet"]]
    with pytest.raises(ValidationError, match="77"):
        matcher.add("large", " or ".join(f"a{n} = 1" for n in range(78)))
