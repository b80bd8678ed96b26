"""A record is a repeat if it decodes to the accepted version, apart from ``paused``."""

import json

import pytest
from msgspec.structs import replace

from tocsin import Matcher
from tocsin.index.api.conversion import from_subscription_record, to_body_text, to_pair
from tocsin.schemas.codecs.json_codec import decode_subscription, encode_subscription
from tocsin.schemas.codecs.repeats import read_repeat
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.limits import NO_LIMITS, Limits
from tocsin.schemas.semantics.lint.admission import admit_subscription
from tocsin.schemas.validation import cost

PATTERNS = " or ".join(f"a matches '\\pL{{{n}}}x'" for n in range(1, 9))

ABOVE = [
    ({"record_bytes": 10}, {"filter": "a = 1"}),
    ({"key_bytes": 1}, {"filter": "a = 1"}),
    ({"depth": 1}, {"filter": "not (a = 1 or " * 40 + "b = 1" + ")" * 40}),
    ({"filter_tokens": 3}, {"filter": "((a = 1)) and b = 2"}),
    ({"leaves": 1}, {"filter": "a = 1", "scope": "b = 1 or c = 1"}),
    ({"leaves": 1}, {"event_pattern": {"a": [1], "b": [2]}}),
    ({"leaves": 1}, {"bool_query": {"query_string": {"query": "a:x AND b:y"}}}),
    ({"list_length": 1}, {"filter": "a in (1, 2)"}),
    ({"attribute_length": 3}, {"filter": "a = 1", "alert": {"cooldown": "1m", "per": ["host"]}}),
    ({}, {"filter": "n" * 5_000 + " = 1"}),
    ({"label_bytes": 1}, {"filter": "a = 1", "labels": {"z": "1", "a": "2"}}),
    ({"cost": 1}, {"filter": "a > 1", "alert": {"on_change": True, "until": "a % 2 = 0 and a % 3 = 0"}}),
    ({"work": 100}, {"filter": PATTERNS}),
    ({}, {"filter": f"a matches '{'z{0,800}' * 32}'"}),
    ({}, {"filter": "lower(a) = 'Lee'"}),
]


def encode(fields):
    return json.dumps(fields).encode()


@pytest.mark.parametrize(("lowered", "fields"), ABOVE)
def test_every_spelling_of_the_accepted_version_passes_and_no_change_does(lowered, fields):
    accepted = decode_subscription("id", encode(fields), NO_LIMITS)

    def admit(value, found=accepted):
        return admit_subscription("id", value, Limits(**lowered), lambda _: found, [].append)

    paused = replace(accepted, paused=True)
    listed = to_body_text(to_pair(from_subscription_record(paused))[1])
    assert admit(encode(fields)) == admit(encode(fields), paused) == accepted
    assert admit(encode_subscription(paused)) == admit(listed) == paused
    for value, found in ((encode(fields), None), (encode(fields | {"priority": 1}), accepted)):
        with pytest.raises(ValidationError):
            admit(value, found)


def test_the_order_of_labels_is_no_change_but_the_type_of_a_value_is():
    accepted = decode_subscription("id", encode({"filter": "a = 1", "labels": {"x": "1", "y": "2"}}))
    assert read_repeat(accepted, encode({"filter": "a = 1", "labels": {"y": "2", "x": "1"}})) == accepted
    assert read_repeat(accepted, encode({"filter": "a = true", "labels": accepted.labels})) is None


@pytest.mark.parametrize("pattern", ["%dy{0,800}", r"\pL{%d}x"])
def test_a_hostile_update_is_given_up_after_the_work_that_the_accepted_version_needs(monkeypatch, pattern):
    compiled = []
    compile_pattern = cost.compile_pattern
    monkeypatch.setattr(cost, "compile_pattern", lambda text: compiled.append(text) or compile_pattern(text))
    hostile = " or ".join(f"a matches '{pattern % n}'" for n in range(20, 420))
    assert read_repeat(decode_subscription("id", encode({"filter": "a = 1"})), encode({"filter": hostile})) is None
    assert len(compiled) < 20


def test_a_malformed_record_needs_no_lookup():
    with pytest.raises(ValidationError, match="filter"):
        admit_subscription("id", encode({"filter": "a ="}), Limits(), pytest.fail)


def test_a_matcher_that_is_loaded_with_lower_limits_keeps_its_subscriptions(tmp_path):
    matcher = Matcher()
    matcher.add_many({f"s{n}": f"a = {n} or b = 1" for n in range(300)})
    matcher.save(tmp_path)
    matcher = Matcher.load(tmp_path, limits=Limits(leaves=1))
    matcher.add_many(matcher.subscriptions())
    matcher.add("s0", "a = 0 or b = 1", paused=True)
    assert len(matcher.match({"b": 1})) == 299
    for id_ in ("s1", "new"):
        with pytest.raises(ValidationError, match=r"limits\.leaves"):
            matcher.add(id_, "a = 0 or b = 1")
