"""Weights on groups, and ranges of a time's parts, through the parser and through cached shapes."""

import json
from unittest import mock

import pytest

from tocsin import ValidationError, format_filter
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.schemas.filters.cached_parser import FilterCache
from tocsin.schemas.limits import DEFAULT_LIMITS


@pytest.fixture(params=["cache", "parser"])
def read(request):
    def read(text, mode="all"):
        return format_filter(decode_subscription("s", json.dumps({"filter": text, "mode": mode}).encode()).expression)

    with mock.patch.object(FilterCache, "parse", FilterCache.parse if request.param == "cache" else lambda *_: None):
        yield read


@pytest.mark.parametrize(
    ("text", "same"),
    [
        ("(a = 1 and b > 2 and c != 3 and t has 'x')^0", "a = 1^0 and b > 2 and c != 3 and t has 'x'^0"),
        ("(a in (1^0.1, 2) or b > 1) ^ 3 and c = 1", "(a in (1^0.3, 2^3) or b > 1) and c = 1"),
        ("((a = 1)^2 and b = 1)^-3", "a = 1^-6 and b = 1^-3"),
        ("any(a = 1, b = 2^2)^2", "a = 1^2 or b = 2^4"),
        ("c = 1 and not (a = 1)^2", "c = 1 and not a = 1^2"),
        ("!(a = 1)^2", "not a = 1^2"),
        ("(a > 1 and any b where (c = 1))^0", "a > 1 and any b where (c = 1)"),
        ("hour(at) between 9 and 17", "9 <= hour(at) <= 17"),
        ("hour(at) between 22 and 2", "hour(at) >= 22 or hour(at) <= 2"),
        ("month(at) not between 11 and 2", "not (month(at) >= 11 or month(at) <= 2)"),
        ("'22:30' <= time_of_day(at) < '06:15'", "time_of_day(at) >= '22:30' or time_of_day(at) < '06:15'"),
    ],
)
def test_a_filter_means_the_same_as_its_long_form(read, text, same):
    assert read(text) == read(same)


def test_in_a_partial_mode_a_groups_weight_applies_to_every_predicate(read):
    assert read("(a = 1 and b > 2 and c exists^3)^2", "relaxed") == read(
        "a = 1^2 and b > 2^2 and c exists^6", "relaxed"
    )


def test_the_cache_reads_a_groups_weight_and_a_range_that_wraps_around():
    cache = FilterCache(DEFAULT_LIMITS, "all")
    assert cache.parse("(a = 1 and b > 2)^0")[1] == 0
    assert format_filter(cache.parse("hour(at) between 22 and 2")[0]) == "hour(at) >= 22 or hour(at) <= 2"
    assert cache.parse("a = 1 and true || hour(at) between 22 and 2") is None
    assert cache.parse("hour(at) between 2 and 22") is not None


@pytest.mark.parametrize(
    ("text", "mode", "code", "words"),
    [
        ("(a > 1)^2", "all", "weights.position", "nothing in this group scores"),
        ("any a where ((b = 1)^2)", "all", "weights.position", "nothing inside"),
        ("(a = 1)^1e999", "all", "weights.range", "column 9"),
        ("((a = 1)^2000)^2000", "all", "weights.range", "column 10"),
        ("b = 1 and (a = 1^2000)^2000", "all", "weights.range", "column 18"),
        ("hour(at) between 22 and 2", "relaxed", "range.inverted", 'joined by "or"'),
        ("year(at) between 2030 and 2020", "all", "range.inverted", "swap"),
        ("time_of_day(at) between '6:15' and '09:45'", "all", "derive.args", "'6:15' is not a time of day"),
        ("time_of_day(at) in ('06:15', 615)", "all", "derive.args", "column 30"),
    ],
)
def test_a_mistake_is_rejected_with_its_cause(read, text, mode, code, words):
    with pytest.raises(ValidationError, match=words) as caught:
        read(text, mode)
    assert caught.value.code == code
