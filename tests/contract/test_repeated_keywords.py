"""Keywords that are written differently but are the same: the first weight is matched, and the largest is listed."""

import json

import pytest

import tocsin
from tests.contract.support import CLASSIC, KEYWORDS, RANKED, agree, expressible
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.schemas.records import Event

ENGINES = {"block": BlockEngine, **CLASSIC, **RANKED, **KEYWORDS}
PREDICATES = [
    "t has any ('é'^{}, 'e'^{}) ignore accents",
    "t has all ('é'^{}, 'e'^{}) ignore accents",
    "t has all ('é'^{}, 'e'^{}, 'run'^0) ignore accents",
    "t has any ('é'^{}, 'e'^{}, 'run') ignore accents",
    "t has any prefix ('rú'^{}, 'ru'^{}) ignore accents",
    "t has all ('e run'^{}, 'e-run'^{})",
    "t has any ('#e'^{}, '\uff03e'^{})",
    "stem(t, 'english') has any ('runs'^{}, 'running'^{})",
    "lower(t) in ('e'^{}, 'E'^{})",
]
EVENTS = [Event({"t": (text,)}) for text in ("e", "x", "run", "#e run", "x #e run", "other", "\u200b")]


@pytest.mark.parametrize("name", ENGINES)
def test_the_engines_agree_with_the_oracle(name):
    bodies = [
        {"filter": other + predicate.format(*weights), **mode}
        for predicate in PREDICATES
        for weights in ((0.5, 2), (2, 0.5), (0, 2))
        for other in ("", "t has 'x'^0.5 or ")
        for mode in ({"mode": "relaxed"}, *({"mode": "threshold", "threshold": share} for share in (0.2, 0.5)))
    ]
    engine = ENGINES[name]()
    population = [decode_subscription(f"{n:03}", json.dumps(body).encode()) for n, body in enumerate(bodies)]
    if accepted := expressible(engine, population):
        agree(engine, accepted, EVENTS)


def test_the_largest_listed_weight_counts_towards_the_total():
    matcher, text = tocsin.Matcher(), "t has any ('x'^0.5) or t has any ('é'^0.5, 'e'^2) ignore accents"
    for share in (0.2, 0.5):
        matcher.add(str(share), text, mode="threshold", threshold=share)
    assert [(match.id, match.score) for match in matcher.match({"t": "e"})] == [("0.2", pytest.approx(0.2, abs=1e-6))]
