"""A valid filter that is probably a mistake is accepted with a warning, however it is spelled."""

import json
import random
from unittest import mock

import pytest

from tests.support.schemas.mistakes import mistakes_of
from tocsin import Matcher, ValidationError
from tocsin.schemas.codecs.json_codec import decode_subscription, encode_subscription
from tocsin.schemas.expression import Contains, Derive, In
from tocsin.schemas.filters.cached_parser import FilterCache
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.functions.derived import derived_values
from tocsin.schemas.semantics.lint.analysis import lint_subscription
from tocsin.schemas.validation.likely_mistakes import MAX_WARNINGS, find_likely_mistakes


def warnings_of(text):
    """Return the warnings of a filter, which its tree must give too."""
    subscription = decode_subscription("s", json.dumps({"filter": text}).encode())
    of_text = mistakes_of({"filter": text})
    of_tree = []
    lint_subscription("s", encode_subscription(subscription), warn=of_tree.append)
    assert of_text == of_tree
    return [message for message in of_text if "this filter" not in message]  # the mistake can make it constant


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
        ("words(a) ends with 'straße'", "write 'strasse'"),
        ("words(a) in ('x', 'σεισμός')", "write 'σεισμόσ'"),
        ("words(a) glob 'gro?e*ß' ignore case", "write 'ss'"),
        ("lower(words(a)) matches '.*straße'", "write 'strasse'"),
        ("stem(a, 'german') starts with 'straß'", "write 'strass'"),
        ("words(a) ends with '.my-shop.example'", "single words"),
        ("words(a) like 'e-mail_%'", "single words"),
        ("unaccent(a) = 'l''été'", "write 'l''ete'"),
        ("words(a) = '地震'", "single words"),
        ("words(a) != '.org'", "single words"),
        ("unaccent(a) = 'Müller'", "write 'Muller'"),
        ("unaccent(a) starts with any ('x', 'Køb') ignore case", "write 'kob'"),
        ("lower(unaccent(a)) matches 'müller|meier'", "write 'muller'"),
        ("words(unaccent(a)) = 'café'", "write 'cafe'"),
        ("substring(a, 1, 2) in ('DE', 'AUT')", "'AUT' is longer"),
        ("to_time(a) = '2026-05-01'", "= time '"),
        ("stem(a, 'english') = 'houses'", "turns 'houses' into 'hous'"),
        ("weekday(at) in (0, 6)", "1 to 7, from Monday to Sunday, and never 0"),
        ("weekday(at, 'Europe/Oslo') between 0 and 4", "never 0"),
        ("weekday(at) != 'Sunday'", "never 'Sunday'"),
        ("hour(at) = 24", "0 to 23, and never 24"),
        ("month(at) <= 0", "never 0"),
    ],
)
def test_a_likely_mistake_gets_one_warning(text, message):
    (warning,) = warnings_of(text)
    assert message in warning


@pytest.mark.parametrize(
    "text",
    [
        *(r"a glob 'C:\\Users\\*'", r"a glob 'what\?*[a\]]'", r"a like 'C:\\_\%*'", "codes.404 > 1", "v1.x2 = 1"),
        *("a / b exists", "a.x / b in (1, 2)", "a * b > field(c)", "a - b < 1", "stem(a, 'english') = 'hous'"),
        *("words(a) ends with '.example.org'", "words(a) ends with 'straße' ignore case", "lower(a) = 'straße'"),
        *("unaccent(a) in ('Gießen', 'Malmö', 'Malmo')", "unaccent(a) has 'Köln'", "upper(words(a)) = 'X'"),
        *(r"words(a) matches '^e-?mail\d{1,2}$'", "words(a) matches 'stra(ß|ss)e[ -]*'", "words(a) glob '*,5'"),
        *("lower(a) matches '[a-z]+[^A-Z]'", "upper(a) glob '[A-F][!a-z]'", "words(a) strong != ''"),
        *("lower(a) in ('kim', 7)", "lower(a) contains 'K' ignore case", "lower(a) has 'Kim'", "* = 'A'", "true"),
        *(r"lower(a) matches '\S\p{Greek}\pL\x4A[A-Za-z](?P<Id>x)'", "upper(a) matches '(?i)kim'", "upper(a) > 'a'"),
    ],
)
def test_an_ordinary_filter_gets_none(text):
    assert warnings_of(text) == []


@pytest.mark.parametrize(
    "chain", ["words", "unaccent", "unaccent words", "words unaccent", "unaccent lower", "words upper"]
)
def test_no_part_of_a_real_result_is_called_impossible(chain):
    rng = random.Random(1)
    pieces = [*"aeZß\u03a3éøİ\u0131ﬁ19.,':_- ·地ドア한국אב\"कि", "l'", ".js", "er_in", "e\u0301"]
    for _ in range(300):
        attribute = "a"
        results = ["".join(rng.choices(pieces, k=6))]
        for function in chain.split():
            attribute = Derive(function, attribute)
            results = [result for text in results for result in derived_values(function, (), text)]
        for text in filter(None, results):
            start, stop = sorted(rng.sample(range(len(text) + 1), 2))
            assert find_likely_mistakes(In(attribute, (text,))) == []
            assert find_likely_mistakes(Contains(attribute, text[start:stop])) == []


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
        *(("a < 1.10.0", "version < '1.10.0'"), ('a >= "v1.10.0-rc.1"', "version >= 'v1.10.0-rc.1'")),
        *(("1.2.3 <= a", "version >= '1.2.3'"), ("a between '1.2.3' and 1.10.0", "version <= '1.10.0'")),
        *(("a > 10.0.0.9", "in cidr"), ("a = 10.1.0.0/16", "in cidr '10.1.0.0/16'"), ("a in 10.0.0.0/8", "in cidr")),
        ("a between '2.9.0' and '2.17.1'", "write a version between '2.9.0' and '2.17.1'"),
        ("a not between '2.9.0' and '2.17.1'", "write not a version between"),
        *(("a > 1.000.000", "an amount in digits only"), ("a > 01.05.2026", "is not a valid number")),
        ("a between '10.0.0.8' and '10.0.0.15'", "'10.0.0.8/29'"),
        *(("price << 5", '"<"?'), ("price <<= 5.5", '"<="?'), ("name << 'm'", '"<"?')),
        *(("ip <<= inet '10.0.0.0/8'", '"in cidr"?'), ("ip << '2001:db8::/32'", '"in cidr"?')),
        *(("a in ('x', 'y') ignore case", "lower("), ("a contains all ('x') ignore case", "lower(")),
    ],
)
def test_the_hint_of_a_syntax_error_fits_its_operands(text, message):
    with pytest.raises(ValidationError) as caught:
        parse_filter(text)
    assert message in caught.value.message


@pytest.mark.parametrize(
    ("record", "message"),
    [
        ({"filter": "zip in (12134, 10000)"}, None),
        ({"filter": "zip in (12134, 02139)"}, "02139 is read as the number 2139"),
        ({"filter": "any a where (zip between 01000 and 01999)"}, "as in '01000'"),
        ({"filter": "price in (250,000)"}, "250,000 is read as 2 values; write one number as 250000"),
        ({"filter": "price not in (1,500, 2,500)"}, "1,500 is read as 2"),
        ({"filter": "price in (1,500)"}, "1,500 is read as 2"),
        ({"filter": "price in (1,000,000.50)"}, "is read as 3"),
        ({"filter": "status in (200,404) and id in (1,100,2000) and p within 1 km of (40,100)"}, None),
        ({"filter": "a in ('02134', '1,000') and `007` = 0.05 and b = 1e-05 and b.05x = 5 -- 007"}, None),
        ({"filter": "hour(at) between 09 and 24 and 0 < month(at) < 13"}, None),
        ({"filter": "a = 1", "alert": {"on_change": True, "until": "a = 02"}}, "in until, 02 is read"),
        ({"filter": "a = 1", "not_before": "2027-03-08", "not_after": "2027-03-09T00:00:00Z"}, None),
        ({"bool_query": {"range": {"pay": {"gte": 1, "relation": "INTERSECTS"}}}}, "only to a range field"),
        (
            {
                "bool_query": {"range": {"pay": {"gte": 1, "relation": "intersects"}}},
                "mapping": {"properties": {"pay": {"type": "long"}}},
            },
            None,
        ),
    ],
    ids=str,
)
def test_a_spelling_that_is_misread_gets_a_warning_from_the_cache_and_from_the_parser(record, message):
    first = mistakes_of(record)
    cached = mistakes_of(record)
    with mock.patch.object(FilterCache, "parse", return_value=None):
        parsed = mistakes_of(record)
    assert first == cached == parsed
    assert [message in warning for warning in first] == [True] * (message is not None)
