"""A predicate that reads as something else is rejected, with spellings that work, and ordinary ones pass."""

import json
import random
import re
import warnings

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.support.schemas.sigma import rule, text_of
from tocsin import ValidationError, check, format_filter, from_bool_query, from_event_pattern, from_sigma
from tocsin.schemas.codecs.json_codec import decode_subscription, encode_subscription
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.filters.leaf_printer import format_attribute
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.predicates import iterate_leaves, names_of
from tocsin.schemas.semantics.lint.analysis import lint_subscription
from tocsin.schemas.semantics.lint.leaf_mistakes import is_ordinary
from tocsin.schemas.semantics.reference.oracle import matches

pytestmark = pytest.mark.core

MISTAKES = [
    ("{} >= 'error'", ["error", "fatal"], ["info", "warn"]),
    ("'WARN' > {}", ["INFO", "DEBUG"], ["ERROR", "WARN"]),
    ("{} between 'Error' and 'Warning'", ["Warning", "Error"], ["Info", "Fatal"]),
    ("upper({}) > 'warn'", ["error"], ["warn"]),
    ("{} > '2s'", [15], [0.3]),
    ("{} <= '1.5 GiB'", [1], [10]),
    ("'100ms' < {} < '50ms'", [70], [200]),
    ("{} >= '80%'", [100], [9]),
    ("{} != ''", ["x"], ["", None]),
    ("'' <> {}", ["x"], ["", None]),
    ("lower({}) not in ('-', '')", ["x"], ["-", None]),
    ("{} matches '^mod_jk'", ["mod_jk child"], ["a mod_jk"]),
    (r"{} matches '(?i)\.log$'", ["a.LOG"], ["a.log.1"]),
    (r"{} matches '\AGET /\d+'", ["GET /1 200\n"], ["GET /a"]),
    ("{} matches '^GET .* 500'", ["GET / 500 x\n"], ["PUT / 500"]),
    ("{} matches '^a|^b|c$'", ["ax", "bx", "xc"], ["xa"]),
    ("{} matches '^(WARN|ERROR):'", ["WARN: x"], ["x WARN:"]),
    ("{} matches '(?m)^panic'", ["a\npanic: b"], ["no panic"]),
    ("{} glob '*[preauth]*'", ["closed [preauth]"], ["closed"]),
    ("{} glob '[WARN] [main] ?[0-9]*' ignore case", ["[warn] [main] x1"], ["W m x1"]),
    ("{} glob '*[client *]*'", ["a [client 1.2.3.4] b"], ["c"]),
]

SAMPLE_NAMES = ["level", "log.level", "a b", "in", "größe", 'x"y', "(a)"]


def said(record):
    """Return the warnings of a subscription, which must be accepted."""
    found = []
    fields = {"filter": record} if isinstance(record, str) else record
    lint_subscription("s", json.dumps(fields).encode(), warn=found.append)
    return found


def rejection_of(record):
    with pytest.raises(ValidationError) as raised:
        said(record)
    return raised.value


def proposals(text):
    return re.findall(r"as in (.*?)(?:; to |; otherwise|\Z)", rejection_of(text).message)


def holds(text, event):
    assert said(text) == []
    return matches(parse_filter(text), decode_event(json.dumps(event).encode()))


def generate_names(count):
    """Return names as labels, headers and paths have them. None is a valid token without quotes."""
    rng = random.Random(155)
    first = ["labels", "app", "x", "in", "not", "all", "time", "größe", "$headers", "@meta", "k8s", "_id"]
    later = ["pod", "template", "io", "org", "b3", "2fa", "or", "is", "true", "mod", "Id", "名前"]
    names = set()
    while len(names) < count:
        parts = (rng.choice("..--/:") + rng.choice(later) for _ in range(rng.randint(1, 4)))
        name = rng.choice(first) + "".join(parts)
        if format_attribute(name) != name:
            names.add(name)
    return sorted(names)


@pytest.mark.parametrize(("template", "hits", "misses"), MISTAKES)
def test_a_mistake_is_rejected_with_the_meant_and_the_literal_spelling(template, hits, misses):
    for name in (*SAMPLE_NAMES, *(one for one in generate_names(12) if one[0] != "$")):
        text = template.format(format_attribute(name))
        meant, literal = proposals(text)
        assert [holds(meant, {name: value}) for value in hits] == [True] * len(hits)
        assert [holds(meant, {name: value}) for value in misses] == [False] * len(misses)
        assert said(literal) == []
        assert parse_filter(literal) == parse_filter(text)


@pytest.mark.parametrize("text", [*(one[0].format("a") for one in MISTAKES), "labels.example.org/team exists"])
def test_a_mistake_is_rejected_in_every_text_and_never_in_a_tree(text):
    for path, record in {
        "$.filter": {"filter": f"x = 1 and any b where ({text})"},
        "$.scope": {"filter": "x = 1", "scope": text},
        "$.alert.until": {"filter": "x = 1", "alert": {"on_change": True, "until": text}},
    }.items():
        error = rejection_of(record)
        assert (error.code, error.path) == ("filter.misleading", path)
    stored = decode_subscription("s", json.dumps({"filter": text, "scope": text}).encode())
    assert said(json.loads(encode_subscription(stored))) == []


@pytest.mark.parametrize("template", [one[0] for one in MISTAKES])
@pytest.mark.parametrize("subject", ["a", "a.*", "*", "substring(a, 2)", "@", '"a""b".*'])
def test_a_printed_tree_is_accepted_and_parses_to_itself(template, subject):
    for around in ("{}", "not {}", "b = 1 or not any c where (not {})", "at least 1 of (b = 1, {})"):
        tree = parse_filter(around.format(template.format(subject)))
        printed = format_filter(tree)
        assert parse_filter(printed) == tree
        assert said(printed) == []


@pytest.mark.parametrize(
    "text",
    [
        *("severity >= 'high'", "priority < 'Medium'", "status > 'notice'", "a > '1h30m'", "a >= '10k'", "a < '5Gi'"),
        *("a between '1s' and '500ms'", "level > 'panic'", "* matches '^a'", "a not matches '^a'", "a glob '[error]'"),
        *(f"a glob '*[{word}]*'" for word in ("INFO", "sshd", "cron", "api", "kernel", "MainThread", "php7:warn")),
        *("a != '' and b exists", "a != '' and a != 'x'", "lower(a) matches '^x'", "not lower(a) matches '^x'"),
        *("a != '' and b = '(a)' -- (a)", "a != '' and (b) != ''", "a != '' and b != field(a) and b exists"),
        *("example.com/replicas > 3", "to_number(labels.acme.io/shard) = 1", "a.b/c is null", "n > field(k8s.io/n)"),
    ],
)
def test_each_whole_kind_is_rejected(text):
    assert rejection_of(text).code == "filter.misleading"


@pytest.mark.parametrize(
    "text",
    [
        *("code >= 'E100'", "size >= '2x'", "day >= '2026-05-01'", "at < '10:30'", "seat > '12A'", "name >= 'error'"),
        *("name between 'a' and 'error'", "word < 'high'", "decade >= '1980s'", "took > '005s'", "level >= 3"),
        *("level between 'error' and 'error'", "level > 'L2'", "a >= '1st'", "a > ''", "week >= '2026W05'"),
        *("a strong != ''", "a exists and a != ''", "a is null or a != ''", "a != '' and a contains 'x'", "a = ''"),
        *("not a = ''", "not a != ''", "* != ''", "any a where (@ != '')", "length(a) > 1 and a != ''", "a != ' '"),
        *(
            f"a matches '{pattern}'"
            for pattern in (
                *("^a.*", "^a$", ".*a$", "^a.+", "^a(/.*)?", "(.*)a$", "^a$|^b$", "^a.*|.*b$", "^GET|POST$", "a|b"),
                *(r"^a[\s\S]*", "^a[^,]*", "^a(?s:.*)", "(?i)^a.*?", "[^a]+", r"\^a", r"a\$", "[a$]", "^a(,|$)"),
                *("(^|.*/)a$", "^$|a", r"\Aa\z", "^", "|", r"\Qa$"),
            )
        ),
        *(
            f"a glob '*[{members}]*'"
            for members in (
                *("aeiou", "NSEW", "NEWS", "abc", "abcdef", "xyz", "ATCG", "RGBA", "AKQJ", "IVXLCDM", "yYnN", "Ee"),
                *("AEIOUaeiou", "a-zA-Z0-9_", "A-HJ-NPR-Z", "!error", "^error", "crud", "smhd", "rwx", "KMGT", "MTWTF"),
                *("0123456789", "äöü", "bcdfghjklmnpqrstvwxyz", "*", "[", "IWEF", "CMYK", "abcABC", "Aaeiou"),
            )
        ),
        *(r"a glob '*\[error\]*'", r"a glob '*\[error]*'", "a glob '*[[]error]*'", "a like '%[error]%'"),
        *("a glob 'x[sale]1'", "a contains '[error]'", "a glob '*.[ch]'", "a glob '[Ee][Rr][Rr]*'"),
        *("order.total/count > 3", "price.net/quantity > 3", "disk.io/seconds > 3", "rent/area exists", "a-1 > 0"),
        *("a.used/a.total exists", "example.org / team exists", "example.org/2 > 1", "a/b > 1 and c = 'x.org/y'"),
    ],
)
def test_an_ordinary_use_passes(text):
    assert said(text) == []


def test_a_test_for_presence_may_be_in_the_scope_and_needs_no_parentheses_in_print():
    assert said({"scope": "error exists", "filter": "error != ''"}) == []
    for text in ("error exists and error != ''", "error is null or error != ''"):
        assert format_filter(parse_filter(text)) == text


def test_levels_in_their_own_order_are_not_to_be_swapped():
    (meant,) = proposals("level between 'warn' and 'error'")
    assert [holds(meant, {"level": level}) for level in ("info", "warn", "error")] == [False, True, True]


@pytest.mark.parametrize("test", ["not exists", "is not null", "> 3"])
def test_a_divided_name_gets_quotes_or_spaces(test):
    text = f"labels.example.org/team {test}"
    meant, literal = (f"{one} {test}" for one in proposals(text))
    assert said(meant) == said(literal) == []
    assert parse_filter(meant) == parse_filter(f'"labels.example.org/team" {test}')
    assert parse_filter(literal) == parse_filter(text)


@pytest.mark.parametrize("test", ["has 'x'", "> 'x'", "!= true", "in cidr '10.0.0.0/8'"])
def test_a_calculation_that_is_tested_as_no_number_is_a_name(test):
    assert proposals(f"team/owner {test}") == ['"team/owner"']
    assert "is always a number" in rejection_of(f"team / owner {test}").message


@pytest.mark.parametrize(
    "template", ["{} = 'x'", "b = 1 and\n not {} in ('x')", "lower({}) starts with 'x'", "(b > 1 or {} != 'x')"]
)
def test_a_proposed_name_is_the_whole_one_that_was_meant(template):
    for name in generate_names(60):
        parent, dot, rest = name.partition(".")
        forms = [name, f'."{name}"', f"$['{name}']"]
        forms += [f'{parent}."{rest}"', f'"{parent}".`{rest}`', f"{parent}['{rest}']"] if dot else []
        for written in forms:
            followed = template.format(proposals(template.format(written))[0])
            assert said(followed) == [], written
            assert {one for leaf in iterate_leaves(parse_filter(followed)) for one in names_of(leaf)} - {"b"} == {name}


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        *((written, "log.level") for written in (".log.level", "$.log.level", 'log["level"]', '"log"."level"')),
        (".items[].sku", "items.sku"),
        (".in", '"in"'),
        ("eth-0", '"eth-0"'),
        ("a--b", '"a--b"'),
        (r"labels.app\.kubernetes\.io/name", '"labels.app.kubernetes.io/name"'),
    ],
)
def test_a_path_of_another_language_becomes_a_name(written, meant):
    assert proposals(f"{written} = 'x'") == [meant]


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        ("a > max-age-s", 'field("max-age-s")'),
        ("hour(a, user-zone) = 1", 'field("user-zone")'),
        ("flags/beta and a = 1", '"flags/beta" = true'),
        ("2fa-on = true", '("2fa-on")'),
        ("air-temp (C) > 1", '"air-temp (C)"'),
        ("error != nil", 'write "is not null" after'),
        ("error == None", 'write "is null" after'),
        ("error = undefined", 'write "is null" after'),
        ("error != NULL", 'write "is not null" after'),
        ("nil != last-error", 'write "last-error" is not null'),
        *((text, 'unknown operator ":"') for text in ("level:debug and a = 1", "not(level:debug)")),
    ],
)
def test_other_advice_has_the_whole_name_and_takes_nil_for_no_field(text, advice):
    message = rejection_of(text).message
    assert advice in message
    assert "field(" in advice or "field(" not in message


@pytest.mark.parametrize(
    "text",
    [
        *("type = 'invoice.*'", "type in ('payout.paid', 'invoice.*')", "event_type != '*.deleted'", "kind = 'a.#'"),
        *("eventName = 's3:ObjectCreated:*'", "\"detail-type\" = 'invoice.payment_*'", "event = 'user.*.added'"),
    ],
)
def test_a_wildcard_in_the_type_of_an_event_gets_a_warning(text):
    (warning,) = said(text)
    assert "is not a wildcard" in warning


@pytest.mark.parametrize(
    "text",
    [
        *(f"type = '{value}'" for value in ("image/*", "*/*", "application/vnd.*", "a/b+json", "*", "C#", "char*")),
        *("file_type = '*.pdf'", "host = '*.example.org'", "action = 's3:*'", "type glob 'invoice.*'", "type = 1"),
    ],
)
def test_an_ordinary_value_with_a_star_gets_none(text):
    assert said(text) == []


@pytest.mark.parametrize("text", [*(one[0].format("a") for one in MISTAKES), "type = 'invoice.*'"])
def test_the_quick_tests_pass_every_mistake_on(text):
    assert not is_ordinary(parse_filter(text))


@pytest.mark.parametrize("text", ["a > 1", "a != 'x'", "type = 'a.b'", "a >= '2026-05-01'", "a matches '[^x]+'"])
def test_an_ordinary_leaf_is_spared_the_review(text):
    assert is_ordinary(parse_filter(text))


FIELDS = st.sampled_from(["level", "took", "labels.example.org/team", "type"])
TEXTS = st.sampled_from(["error", "warn", "high", "2s", "10mb", "", "^mod_jk", "a$", "*[preauth]*", "invoice.*"])


def assert_accepted_as_tree_and_text(tree):
    printed = format_filter(tree)
    stored = decode_subscription("s", json.dumps({"filter": printed}).encode())
    assert stored.expression == tree
    said({"filter": printed, "scope": printed.replace("^0", "")})
    said(json.loads(encode_subscription(stored)))


@st.composite
def queries(draw):
    name, text = draw(FIELDS), draw(TEXTS)
    kinds = [
        *({kind: {name: text}} for kind in ("term", "wildcard", "regexp", "prefix", "match")),
        *({"range": {name: {end: text}}} for end in ("gte", "lt")),
        {"range": {name: dict(zip(("gt", "lte"), sorted((text, draw(TEXTS))), strict=True))}},
        {"query_string": {"query": draw(st.sampled_from(["level:>=error", "took:<2s", "level:[error TO warn]"]))}},
    ]
    return {"bool": {draw(st.sampled_from(["filter", "must_not"])): draw(st.sampled_from(kinds))}}


@given(queries(), st.sampled_from([None, "keyword"]))
@settings(max_examples=300)
def test_an_imported_query_passes_on_every_route(query, kind):
    mapping = kind and {"properties": {name: {"type": kind} for name in FIELDS.elements}}
    try:
        with warnings.catch_warnings(action="ignore"):
            tree = from_bool_query(query, mapping)
    except ValidationError as error:
        assert error.code != "filter.misleading"  # noqa: PT017
    else:
        said({"bool_query": query, "mapping": mapping})
        assert_accepted_as_tree_and_text(tree)


@pytest.mark.parametrize(("kind", "subject"), [("keyword", "(level)"), ("text", "words((level))")])
def test_an_imported_range_of_levels_is_printed_with_parentheses(kind, subject):
    tree = from_bool_query({"range": {"level": {"gte": "error"}}}, {"properties": {"level": {"type": kind}}})
    assert format_filter(tree).startswith(f"{subject} >= 'error'")
    assert_accepted_as_tree_and_text(tree)


@pytest.mark.parametrize("text", TEXTS.elements)
def test_an_event_pattern_passes_on_every_route(text):
    for name in FIELDS.elements:
        for test in (text, {"anything-but": text}, {"anything-but": [text, "x"]}, {"wildcard": text}):
            said({"event_pattern": {name: [test]}})
            assert_accepted_as_tree_and_text(from_event_pattern({name: [test]}))


@pytest.mark.parametrize("text", TEXTS.elements)
def test_a_sigma_rule_passes_as_it_is_converted(text):
    modifiers = ["", "|contains", "|cased", *["|re"] * (not text.startswith("*"))]
    selections = [{name + modifier: text} for name in FIELDS.elements for modifier in modifiers]
    rules = [rule(selection, title=f"Rule {place}") for place, selection in enumerate(selections)]
    with warnings.catch_warnings(action="ignore"):
        records = from_sigma(text_of(*rules), all_events=True)
    assert len(records) == len(rules)
    for record in records.values():
        said(record)
        assert_accepted_as_tree_and_text(parse_filter(record["filter"]))


@pytest.mark.parametrize(
    ("text", "meant", "literal"),
    [
        ("log not matches '^DEBUG'", "not log starts with 'DEBUG'", "not (log) matches '^DEBUG'"),
        ("any a where (b not glob '*[main]*')", r"not b glob '*\[main\]*'", "not (b) glob '*[main]*'"),
        ("not (a = 1 or log matches '^DEBUG')", "log starts with 'DEBUG'", "(log) matches '^DEBUG'"),
    ],
)
def test_the_proposals_keep_the_negation_of_their_predicate(text, meant, literal):
    with pytest.raises(ValidationError) as raised:
        check(text)
    assert f"as in {meant};" in raised.value.message
    assert raised.value.message.endswith(f"as in {literal}")


@pytest.mark.parametrize(
    "text",
    [
        *("a glob '*[xyzw]'", "a glob '*[LRUD]*'", "a glob '[MTWTFSS]*'", "any a where (lower(@) != '')"),
        *("level within ('ERROR') and level >= 17", "level equals ('ERROR') and level = 17"),  # an enum has both
    ],
)
def test_these_filters_can_be_meant(text):
    assert check(text).warnings == ()


def test_a_path_with_a_position_is_proposed_whole():
    with pytest.raises(ValidationError, match=r"items\.sku"):
        check(".items[0].sku = 'x'")
