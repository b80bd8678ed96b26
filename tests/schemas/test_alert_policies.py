"""A policy has one canonical form, and a contradictory or oversized one is rejected with its cause."""

import json

import pytest

from tocsin.schemas.alerts import decode_policy, encode_policy, parse_policy
from tocsin.schemas.codecs.avro_codec import encode_subscription_avro
from tocsin.schemas.codecs.json_codec import decode_subscription, encode_subscription
from tocsin.schemas.errors import ValidationError


def decoded(policy, **fields):
    return decode_subscription("a", json.dumps({"alert": policy} | (fields or {"filter": "x = 1"})).encode())


def test_policies_with_the_same_meaning_have_the_same_bytes():
    one = parse_policy({"cooldown": "600s", "per": ["b", "a", "b"], "resolved": False, "silence": None})
    assert encode_policy(one) == b'{"per":["a","b"],"cooldown":"10m"}'
    assert decode_policy(encode_policy(one)) == one


@pytest.mark.parametrize("condition", [{"filter": "x = 1"}, {"expression": {"op": "exists", "attribute": "x"}}])
def test_a_policy_survives_encoding(condition):
    policy = {"per": ["$key"], "cooldown": "forever", "on_change": True, "for": "90s", "resolved": True, "epoch": "2"}
    encoded = encode_subscription(decoded(policy, **condition))
    assert json.loads(encoded)["alert"] == policy
    assert decode_subscription("a", encoded) == decoded(policy, **condition)


@pytest.mark.parametrize(
    ("name", "is_suspect"),
    [
        *((name, True) for name in ("lower(host)", "a.*", "*", "$kye", "$headers", "hosts[0]")),
        *((name, False) for name in ("host", "a.b", "$key", "$topic", "$headers.tenant", "load (max)")),
    ],
)
def test_a_name_that_is_probably_no_attribute_gets_a_warning(name, is_suspect):
    warnings, record = [], {"filter": "x = 1", "alert": {"per": [name], "cooldown": "1m"}}
    decode_subscription("a", json.dumps(record).encode(), warn=warnings.append)
    assert len(warnings) == is_suspect


def test_avro_cannot_drop_a_policy():
    with pytest.raises(ValidationError, match="has no alert; use JSON"):
        encode_subscription_avro(decoded({"cooldown": "1s"}))


@pytest.mark.parametrize(
    ("policy", "code", "message"),
    [
        ("10m", "alert.option", "use an object"),
        ({}, "alert.combination", "has no rule"),
        ({"per": ["a"]}, "alert.combination", "has no rule"),
        ({"coldown": "1m"}, "subscription.unknown_member", "did you mean cooldown"),
        ({"cooldown": 600}, "alert.option", 'such as "30s"'),
        ({"cooldown": "1.5h"}, "alert.option", 'such as "30s"'),
        ({"cooldown": "1m\n"}, "alert.option", 'such as "30s"'),
        ({"cooldown": "0s"}, "alert.option", "from 1s to 3650d"),
        ({"cooldown": "3651d"}, "alert.option", "from 1s to 3650d"),
        ({"silence": "forever"}, "alert.option", 'such as "30s"'),
        ({"cooldown": "1m", "per": "host"}, "alert.option", "a list of at most 4"),
        ({"cooldown": "1m", "per": list("abcde")}, "alert.option", "a list of at most 4"),
        ({"cooldown": "1m", "per": [["a"]]}, "alert.option", "the name of an attribute"),
        ({"cooldown": "1m", "per": ["a" * 257]}, "attribute.too_long", "at most 256"),
        ({"cooldown": "1m", "per": ["\0time"]}, "attribute.name", "reserved"),
        ({"cooldown": "1m", "epoch": 2}, "alert.option", "use a string"),
        ({"cooldown": "1m", "epoch": "x" * 257}, "alert.option", "at most 256"),
        *(({"count": count, "within": "1m"}, "alert.option", "from 1 to 1,000") for count in (0, 1001, 2.5, True, "2")),
        ({"count": 2}, "alert.combination", "count needs within"),
        ({"within": "1m"}, "alert.combination", "within needs count"),
        ({"distinct": "a", "cooldown": "1m"}, "alert.combination", "distinct needs count"),
        ({"on_change": True}, "alert.combination", "on_change needs per"),
        ({"on_change": "yes", "per": ["a"]}, "alert.option", "true or false"),
        ({"for": "1m", "cooldown": "1m"}, "alert.combination", "for needs on_change"),
        ({"resolved": True, "cooldown": "1m"}, "alert.combination", "needs on_change or silence"),
        ({"on_change": True, "per": ["a"], "count": 2, "within": "1m"}, "alert.combination", "combined with count"),
        ({"silence": "1m", "cooldown": "1m"}, "alert.combination", "combined with cooldown"),
    ],
)
def test_an_invalid_policy_is_rejected_with_its_cause(policy, code, message):
    with pytest.raises(ValidationError, match=message) as raised:
        decoded(policy)
    assert (raised.value.code, raised.value.path.startswith("$.alert")) == (code, True)
