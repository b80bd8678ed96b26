"""Limits per group, rotation among ties, and ranking by bid alone."""

import json
import random
import re
from collections import Counter
from enum import Enum
from unittest.mock import Mock

import numpy as np
import pandas as pd
import pytest

from benchmarks.workloads.event_json import encode_event
from tests.support.index.without_kernels import withhold_kernels
from tests.support.schemas.avro_records import encode_event_avro
from tocsin import Alert, Matcher, TocsinError, ValidationError
from tocsin.index.search import search
from tocsin.index.search.query import ROOM, UNLIMITED
from tocsin.index.search.searcher import Searcher
from tocsin.index.updates.memory import listing
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.imports.bool_queries import AmbiguousQueryWarning
from tocsin.schemas.records import Ranking
from tocsin.schemas.semantics.reference.oracle import as_score, best_matches
from tocsin.schemas.semantics.reference.ranking import tie_key

pytestmark = pytest.mark.core

EVENT = {"slot": "top"}
BIDS = {"a1": (9, "a"), "a2": (8, "a"), "own1": (7, None), "own2": (7, None), "b1": (5, "b"), "a3": (4, "a")}


def bid(priority, advertiser=None, text="slot = 'top'"):
    labels = {} if advertiser is None else {"note": "advertiser", "advertiser": advertiser}
    return {"filter": f"({text})^0", "priority": priority, "labels": labels}


def matcher_of(bodies):
    matcher = Matcher()
    matcher.add_many(bodies)
    return matcher


def ids(matches):
    return " ".join(match.id for match in matches)


@pytest.fixture(params=["kernels", "oracle"])
def auction(request, monkeypatch):
    if request.param == "oracle":
        withhold_kernels(monkeypatch)
    return matcher_of({id_: bid(*fields) for id_, fields in BIDS.items()})


@pytest.mark.filterwarnings("ignore:group_by is 'unused'")
def test_a_group_has_its_limit_before_top_k_and_a_subscription_without_the_label_stands_alone(auction):
    assert ids(auction.match(EVENT, group_by="advertiser")) == "a1 own1 own2 b1"
    assert ids(auction.match(EVENT, group_by="advertiser", top=2)) == "a1 own1"
    assert ids(auction.match(EVENT, group_by="advertiser", group_limit=2)) == "a1 a2 own1 own2 b1"
    assert ids(auction.match(EVENT, group_by="unused")) == " ".join(BIDS)


def test_each_rule_of_an_event_overrides_that_of_the_call(auction):
    tops = None, 1, {"group_limit": 2}, {"limit": 5, "group_by": "note", "seed": None}
    found = auction.match_many([EVENT | {"$top": top} for top in tops], top=3, group_by="advertiser")
    assert list(map(ids, found)) == ["a1 own1 own2", "a1", "a1 a2 own1", "a1 own1 own2"]


def test_explain_gives_the_rank_or_who_took_the_place(auction):
    def place(id_, event=EVENT, **options):
        explanation = auction.explain(id_, event, **options)
        return explanation.rank, explanation.displaced_by

    assert place("b1") == place("b1", {}, top=1) == (None, None)
    assert place("b1", group_by="advertiser") == (4, None)
    assert place("b1", group_by="advertiser", top=2) == (None, "own1")
    assert place("a3", EVENT | {"$top": {"group_by": "advertiser", "group_limit": 2}}) == (None, "a2")


def test_equal_subscriptions_win_equally_often_and_a_seed_repeats():
    matcher = matcher_of({f"line-{n}": bid(1) for n in range(10)} | {"low": bid(0.5)})
    found = matcher.match_many([EVENT] * 5000, top=1, seed=range(5000))
    wins = Counter(map(ids, found))
    assert len(wins) == 10
    assert all(430 < count < 570 for count in wins.values())
    assert found[7] == matcher.match(EVENT, top=1, seed="7") == matcher.match(EVENT | {"$top": {"seed": 7}}, top=1)
    assert ids(matcher.match(EVENT, top=1)) == "line-0"


def test_a_rule_may_be_a_subclass_of_str_or_int():
    matcher = matcher_of({f"line-{n}": bid(1, str(n % 9)) for n in range(20)})
    expected = matcher.match(EVENT, group_by="advertiser", seed=7)
    for seed in (Enum("Seed", {"A": 7}, type=int).A, Enum("Seed", {"A": "7"}, type=str).A):
        assert matcher.match(EVENT, group_by=np.str_("advertiser"), seed=seed) == expected


def test_the_tie_key_never_changes():
    assert tie_key("events/0/17", "line-é".encode()) == 0x866EC335C3E44831


def test_an_invalid_event_does_not_shift_the_seeds():
    matcher = matcher_of({f"line-{n}": bid(1) for n in range(10)})
    found = matcher.match_many([b"{", EVENT, EVENT], seed=np.arange(3), on_error=lambda *_: None)
    assert found == [[], matcher.match(EVENT, seed=1), matcher.match(EVENT, seed=2)]
    found = matcher.match_many([EVENT] * 2, seed=pd.Series(["u", None]))
    assert found == [matcher.match(EVENT, seed="u"), matcher.match(EVENT)]
    with pytest.raises(TocsinError, match="3 events and 2 seeds"):
        matcher.match_many([EVENT] * 3, seed=[1, 2])


@pytest.mark.parametrize("candidates", [search.MAX_CANDIDATES, 500])
def test_results_are_the_oracles_however_deep_the_winners_lie(monkeypatch, candidates):
    """One advertiser has the 300 best bids, hundreds tie, and the index has segments, deletions and a tail."""
    monkeypatch.setattr(search, "MAX_CANDIDATES", candidates)
    rng, matcher, bodies = random.Random(1), Matcher(), {}
    for size in (2500, 400, 3):
        added = {
            f"{n:04}": bid(*((9, "big") if n < 300 else (rng.randrange(3), str(n % 8))), f"a > {rng.randrange(-5, 5)}")
            for n in rng.sample(range(3000), size)
        }
        matcher.add_many(added)
        bodies |= added
        assert len(matcher) == len(bodies)
    subscriptions = [decode_subscription(id_, json.dumps(body).encode()) for id_, body in bodies.items()]
    rules = {"group_by": "advertiser"}, {"seed": 3}, {"group_by": "advertiser", "group_limit": 3, "seed": "s"}, {}
    texts = [
        json.dumps({"a": rng.randrange(-4, 6), "$top": {"limit": limit, **own}}).encode()
        for limit in (None, 1, 5, 12, 400)
        for own in rules
    ]
    events = map(decode_event, texts)
    expected = [[(id_, as_score(n)) for id_, n in best_matches(subscriptions, e, e.top, e.ranking)] for e in events]
    for found in (matcher.match_many(texts), list(map(matcher.match, texts))):
        assert [[(match.id, match.score) for match in own] for own in found] == expected


@pytest.mark.parametrize(("advertisers", "expected"), [(1000, 10), (5, 5)])
def test_the_collector_hands_over_only_the_winners(advertisers, expected):
    """One advertiser has all the best bids."""
    bids = {f"{n:04}": bid(n, "0" if n > 1000 else str(n % advertisers)) for n in range(2000)}
    assert len(matcher_of(bids).match(EVENT, top=10, group_by="advertiser", seed=1)) == expected
    with Searcher.acquire() as last:
        assert UNLIMITED - last.query.value.state[ROOM] == expected


def test_alerts_are_outside_the_groups():
    matcher = matcher_of({"a1": bid(3, "a"), "a2": bid(2, "a"), "a3": bid(1, "a") | {"alert": {"cooldown": "1m"}}})
    ((match, alert),) = matcher.notify([EVENT | {"$top": {"group_by": "advertiser"}}], seed=1)
    assert (match.id, alert.id, type(alert)) == ("a1", "a3", Alert)


@pytest.mark.parametrize(
    "top",
    [
        {"k": 1},
        {"limit": 0},
        {"group_by": ""},
        {"group_by": ["a"]},
        {"group_limit": 0},
        {"group_limit": True},
        {"seed": 1.5},
        {"seed": 2**64},
    ],
    ids=str,
)
def test_an_invalid_rule_is_named(top):
    with pytest.raises(ValidationError, match=next(iter(top))) as caught:
        Matcher().match({"$top": top})
    assert caught.value.code == "event.top"


def test_an_event_keeps_its_ranking_in_json_and_is_not_written_as_avro_without_it():
    event = decode_event(b'{"a": 1, "$top": {"limit": 2, "group_by": "g", "seed": 7}}')
    assert (event.top, event.ranking) == (2, Ranking("g", None, "7"))
    assert decode_event(encode_event(event)) == event != decode_event(b'{"a": 1, "$top": 2}')
    with pytest.raises(ValidationError, match="no groups"):
        encode_event_avro(event)


@pytest.mark.parametrize(
    ("fields", "score"),
    [
        ({"device": {"os": "iOS"}, "$weights": {"device": {"os": 5}}}, 5),
        ({"$weights": {"device": {"os": {"iOS": 5}}}, "device": [{"os": "iOS"}]}, 5),
        ({"device.os": "iOS", "$weights": {"device": {"os": 5, "other": 1}}}, 5),
        ({"device": {"os": "iOS"}, "$weights": {"device": {"os": 5}, "device.os": 2}}, 2),
        ({"device": ["os", {"os": "iOS"}], "$weights": {"device": {"os": 5}}}, 1),
    ],
)
def test_weights_may_be_nested_like_the_event(fields, score):
    matcher = matcher_of({str(n): "device.os = 'iOS'" for n in range(200)})
    assert matcher.match(fields)[0].score == matcher.explain("0", fields).score == score


def test_calls_that_alternate_between_labels_look_for_each_label_once(monkeypatch):
    matcher, patterns, compile_pattern = Matcher(), [], re.compile
    matcher.add("s", "a = 1", labels={"used": "x"})
    snapshot = matcher._snapshot()
    monkeypatch.setattr(
        listing, "re", Mock(compile=lambda one: patterns.append(one) or compile_pattern(one), escape=re.escape)
    )
    with pytest.warns(AmbiguousQueryWarning, match="'unused'") as warned:
        found = [len(matcher.match({"a": 1}, group_by=label)) for label in ("used", "unused") * 3]
    assert (found, [warning.filename for warning in warned]) == ([1] * 6, [__file__])
    assert (listing.has_label(snapshot, "used"), listing.has_label(snapshot, "unused")) == (True, False)
    assert len(patterns) == 2
