"""A valid filter that is probably a mistake is accepted with a warning, however it is spelled."""

import json

import pytest

from tocsin import Matcher, ValidationError
from tocsin.schemas.codecs.json_codec import decode_subscription, encode_subscription
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.validation.likely_mistakes import MAX_WARNINGS


def warnings_of(text):
    """Return the warnings of a filter, which its tree must give too."""
    of_text, of_tree = [], []
    subscription = decode_subscription("s", json.dumps({"filter": text}).encode(), warn=of_text.append)
    decode_subscription("s", encode_subscription(subscription), warn=of_tree.append)
    assert of_text == of_tree
    return of_text


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (r"a glob 'C:\Users\*'", "the backslash before 'U'"),
        (r"a not glob 'C:\*' ignore case", "the backslash before '*'"),
        (r"any a where (b glob '*\\x\run.exe')", "the backslash before 'r'"),
        ("items.0.sku = 'k'", "write 'items.sku'"),
        ('lower("items[0].sku") exists', "write 'items.sku'"),
        ("a > field(scores.1)", "write 'scores'"),
        ("lower(a) in ('x', 'Kim')", "lower() gives only lower case, but 'Kim' is not"),
        ("at least 1 of (b = 1, upper(a) not in ('X', 'y'))", "but 'y' is not; write it in upper case"),
        ("substring(lower(a), 2) starts with 'K'", "'K' is not"),
        ("lower(a) like '%K_m'", "is not; write it in lower case"),
        (r"lower(a) matches '\d+ Kim'", "is not; write it in lower case"),
        ("lower(a) matches '[A-Z]+'", "is not; write it in lower case"),
        ("upper(a) glob '*[a-f]'", "is not; write it in upper case"),
        ("words(a) contains all ('kim', 'Lee')", "'Lee' is not"),
    ],
)
def test_a_likely_mistake_gets_one_warning(text, message):
    (warning,) = warnings_of(text)
    assert message in warning


@pytest.mark.parametrize(
    "text",
    [
        *(r"a glob 'C:\\Users\\*'", r"a glob 'what\?*[a\]]'", r"a like 'C:\\_\%*'", "codes.404 > 1", "v1.x2 = 1"),
        *("lower(a) matches '[a-z]+[^A-Z]'", "upper(a) glob '[A-F][!a-z]'"),
        *("lower(a) in ('kim', 7)", "lower(a) contains 'K' ignore case", "lower(a) has 'Kim'", "* = 'A'", "true"),
        *(r"lower(a) matches '\S\p{Greek}\pL\x4A[A-Za-z](?P<Id>x)'", "upper(a) matches '(?i)kim'", "upper(a) > 'a'"),
    ],
)
def test_an_ordinary_filter_gets_none(text):
    assert warnings_of(text) == []


def test_the_number_of_warnings_is_limited():
    assert len(warnings_of(" or ".join(f"a.{n} = 1" for n in range(50)))) == MAX_WARNINGS


def test_a_matcher_warns_and_keeps_the_meaning():
    matcher = Matcher()
    with pytest.warns(UserWarning, match="subscription 's': .* not a position"):
        matcher.add("s", "items.0 = 1")
    assert matcher.match({"items": {"0": 1}})


@pytest.mark.parametrize(
    ("text", "message"),
    [
        *(("price << 5", '"<"?'), ("price <<= 5.5", '"<="?'), ("name << 'm'", '"<"?')),
        *(("ip <<= inet '10.0.0.0/8'", '"in cidr"?'), ("ip << '2001:db8::/32'", '"in cidr"?')),
        *(("a in ('x', 'y') ignore case", "lower("), ("a contains all ('x') ignore case", "lower(")),
    ],
)
def test_the_hint_of_a_syntax_error_fits_its_operands(text, message):
    with pytest.raises(ValidationError) as caught:
        parse_filter(text)
    assert message in caught.value.message
