"""Seeded policies and events that reach every rule of the alert policies."""

import json

from tocsin.index.reference.alert_oracle import value_set
from tocsin.schemas.codecs.json_codec import decode_subscription

MINUTE = 60_000_000
VALUES = ["a", "b", 1, 1.0, "1", True, ["a", "b"], ["b", "a", "b"], None, 'é"']


def random_policy(rng, attributes=("k", "j")):
    def duration():
        return f"{rng.choice([1, 3, 10])}m"

    kind = rng.choice(["cooldown", "count", "distinct", "on_change", "on_change", "silence"])
    policy = {"per": rng.sample(attributes, rng.randint(kind == "on_change", len(attributes)))}
    if kind == "silence":
        return policy | {"silence": duration(), "resolved": rng.random() < 0.5}
    if kind == "cooldown" or rng.random() < 0.3:
        policy["cooldown"] = "forever" if rng.random() < 0.1 else duration()
    if kind == "on_change":
        policy |= {"on_change": True, "resolved": rng.random() < 0.7, "for": rng.choice([None, duration()])}
    elif kind != "cooldown":
        policy |= {"count": rng.randint(1, 6), "within": duration(), "distinct": "v" if kind == "distinct" else None}
    return policy


def random_filter(rng):
    return rng.choice(["x > 0", "x = 3 ^2", "x in (0 ^0.5, 2)", "x exists", "not x = 1", "x > 0 and k = 'a'"])


def random_event(rng):
    fields = {"k": rng.choice(VALUES), "j": rng.choice(["a", "b", None]), "v": rng.choice(VALUES)}
    return fields | {"x": rng.randrange(4)}


def as_record(id_, fields):
    return decode_subscription(id_, json.dumps(fields).encode())


def as_oracle_key(key):
    """Convert the key of a notification to that of the oracle."""
    return tuple(value_set(values) for _, values in sorted(key.items()))
