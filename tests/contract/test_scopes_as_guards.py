"""Every kind of scope keeps an event from the costly predicates of other tenants, and loses no match."""

import json
import random
from contextlib import nullcontext

import pytest

from tests.contract.support import rows
from tests.support.index.block_matching import check, opened, scanned
from tests.support.index.costly_filters import COSTLY, draw_record
from tests.support.index.shortcuts import eager_shortcuts
from tests.support.planning import planned
from tests.support.searchers import use_new_searchers
from tests.support.seeds import seeds
from tocsin import Matcher
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.engines.block.matching.chunks.translated_block import ENTRIES, HITS, REQUESTS
from tocsin.index.engines.block.translation.entries import pruning
from tocsin.index.engines.block.translation.guards import early, keys
from tocsin.index.engines.block.translation.strings import string_tests
from tocsin.index.primitives.text.pattern_index import PatternIndex
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.records import Subscription


def listed(template, count):
    return ", ".join(template.format(i) for i in range(count))


CHEAP_SCOPES = {
    "short list": "site in ('s{n}-0', 's{n}-1')",
    "long list": f"site in ({listed(repr('s{{n}}-{}'), 20)})",
    "either attribute": "(site = 's{n}-0' or owner = {n})",
    "prefix": "path starts with '/t{n}/'",
    "two prefixes": "(path starts with '/t{n}/' or path starts with '/u{n}/')",
    "nine prefixes": f"path starts with any ('/t{{n}}/', {listed(repr('/u{{n}}/{}/'), 8)})",
    "union of prefixes": f"path starts with any ('/t{{n}}/', {listed(repr('/u{{n}}/{}/'), 20)})",
    "suffixes": "path ends with any ('.t{n}', '.u{n}')",
    "range": "account between {n}00 and {n}99",
    "range and common term": "kind = 'order' and account >= {n}00 and account <= {n}99",
    "network": "ip in cidr '10.{n}.0.0/16'",
    "two networks": "ip in cidr ('10.{n}.0.0/16', '2001:db8:{n}::/48')",
}
DERIVED_SCOPES = {
    "word": "title has 'brand{n}'",
    "phrase": "title has 'brand{n} news'",
    "word in any field": "* has 'brand{n}'",
    "function": "upper(site) = 'S{n}-0'",
    "arithmetic": "account - 7 = {n}00",
}
PATTERN_SCOPES = {
    "glob": "path glob '/t{n}/*/*'",
    "two globs": "path glob '/t{n}/*/*' or path glob '/u{n}/*/*'",
    "glob with a longer common text": "link glob 'https://?/t{n}/*'",
    "glob on a function": "upper(link) glob '*/T{n}/?*'",
    "regular expression": "path matches '/t{n}/[a-z]+/.*'",
}
SCOPES = CHEAP_SCOPES | DERIVED_SCOPES | {name: f"({scope})" for name, scope in PATTERN_SCOPES.items()}

OVERLAPPING = (
    *("account between {n}00 and {m}50", "account > {n}50", "not account between {n}00 and {n}99", "path >= '/t{n}'"),
    *("site in ('s{n}-0', 's{m}-0', 's1-0', 'x', 'y')", "not title has 'brand{n}'", "not path glob '/t{n}/*/*'"),
    *("site within ('s{n}-0', 's{m}-0')", "upper(site) within ('S{n}-0')", "path matches '/t{n}/[a-z]/.*'"),
    f"(path >= '/t{{m}}' or path starts with any ({listed(repr('/t{{n}}/{}'), 20)}))",
    *("account > {m}00 and account < {n}50", "(account > {n}00 or owner = 1) and account < {m}50"),
    *("account > {n}00 and (account < {m}50 or kind = 'order')", "account > {n}00 and not account < {m}50"),
    "not ip in cidr '10.{n}.0.0/16'",
)


def fields_of(n):
    fields = {"site": f"s{n}-0", "path": f"/t{n}/a/b.t{n}", "account": 100 * n + 7, "title": f"Brand{n} news"}
    return fields | {"ip": f"10.{n}.3.4", "kind": "order", "link": f"https://x/t{n}/a"}


def draw_fields(rng, tenants):
    first, second = (fields_of(rng.randint(1, tenants)) for _ in range(2))
    first["ip"] = rng.choice((first["ip"], f"::ffff:{first['ip']}", f"2001:DB8:{rng.randint(1, 9)}::1", "none", 7))
    chosen = {name: rng.choice((one, one, second[name], [one, second[name]])) for name, one in first.items()}
    return {name: one for name, one in chosen.items() if rng.random() < 0.95}


@pytest.mark.parametrize("kind", ["plain elements", "patterns", "numbers", "functions", "comparisons"])
@pytest.mark.parametrize("seed", seeds(2, 20))
def test_scoped_tenants_get_the_oracles_scores(seed, kind, monkeypatch):
    rng, matches = random.Random(seed), 0
    monkeypatch.setattr(string_tests, "FEW_LISTED", 0)
    monkeypatch.setattr(keys, "MAX_OVERLAP", 256 if seed % 2 else 2)
    for count, kinds, tenants in ((12, 12, 4), (60, 30, 12), (160, 2, 90)):
        scopes = [*rng.choices(list(SCOPES.values()), k=kinds) * 3, *rng.choices(OVERLAPPING, k=kinds // 2)]
        filters = [
            rng.choice(scopes).format(n=(n := rng.randint(1, tenants)), m=n + rng.randrange(4))
            + f" and {rng.choice(('', '', 'not '))}({rng.choice(COSTLY[kind])})".format(
                n=rng.randrange(3), c=rng.randrange(2, 99)
            )
            for _ in range(count)
        ]
        records = [draw_record(rng, 3) | draw_fields(rng, tenants) for _ in range(12)]
        with eager_shortcuts(rng) if count != 160 else nullcontext():
            matches += check(filters, records, records[:1], records[1:4])
    assert matches > 5


def check_own_matches(scope, costly, fields):
    """Return the sizes of the translation of three tenants' events, each of which has matched only its own filter."""
    texts = [(costly.format(n=n), scope.format(n=n)) for n in range(1, 251)]
    population = [Subscription(f"{n:03}", parse_filter(a), scope=parse_filter(b)) for n, (a, b) in enumerate(texts)]
    matcher = BlockEngine().open(BlockEngine().build(population))
    records = [fields_of(n) | fields for n in (3, 200, 41)]
    assert [match[:2] for match in rows(matcher, scanned(matcher, records))] == [(0, 2), (1, 199), (2, 40)]
    return planned(matcher, scanned(matcher, records))[0].size


@pytest.mark.parametrize("scope", [name for name in SCOPES if name != "regular expression"])
def test_re2_gets_only_the_pattern_of_the_events_tenant(scope, monkeypatch):
    confirmed, confirm = set(), PatternIndex.confirm
    monkeypatch.setattr(PatternIndex, "confirm", lambda *call: confirmed.update(call[1]) or confirm(*call))
    check_own_matches(SCOPES[scope], r"t matches '.*\b(w|x{n})\b.*'", {"t": "v w"})
    assert len(confirmed) == 3
    assert min(confirmed) >= 0, "no bucket is matched"


@pytest.mark.parametrize("scope", SCOPES)
def test_a_kernel_tests_only_the_condition_of_the_events_tenant(scope):
    orders = {"order": [{"total": 500, "region": "x"}, {"total": 400}]}
    size = check_own_matches(SCOPES[scope], "any order where (total > {n} and not region = 'x')", orders)
    assert size[REQUESTS] == 0
    assert size[ENTRIES] + size[HITS] < 30


@pytest.mark.parametrize("scope", DERIVED_SCOPES)
def test_early_values_survive_pruning_and_larger_buffers(scope, monkeypatch):
    """The long titles are beyond the kernel that finds words, and fill the first buffers."""
    monkeypatch.setattr(pruning, "MAX_TERMS", 0)
    monkeypatch.setattr(early, "MIN_SPARED", 4)
    use_new_searchers(monkeypatch)
    filters = [f"{SCOPES[scope]} and m % {{c}} = 1".format(n=n, c=n + 1) for n in range(1, 11)]
    padding = [f"w{number} brand" for number in range(9000)]
    records = [fields_of(n) | {"m": 1} for n in (3, 5, 7)]
    records[1]["title"] = [*padding, records[1]["title"]]
    assert len(opened(*filters)._tables.tables.early.evaluator)
    assert check(filters, records[1:2], records) == 4


@pytest.mark.parametrize(
    "other",
    [
        "not upper(site) = 'S3-0' and any a where (not x = 1)",
        "upper(site) within ('S3-0', 'S4-0') and m % 777 = 1",
        "not upper(site) within ('S3-0', 'S4-0') and m % 777 = 1",
    ],
)
def test_no_guard_tests_what_is_unknown_when_it_is_applied(other):
    """Early guards precede the sole elements, and facts have no outside predicates."""
    filters = [*(f"k = 1 and upper(site) = 'S{n}-0' and m % {n + 2} = 1" for n in range(100)), other]
    sites = "s3-0", "s4-0", "x", ["s3-0", "x"]
    assert len(opened(*filters)._tables.tables.early.evaluator)
    assert check(filters, [{"site": site, "m": 1, "a": {"x": 2}} for site in sites]) == 2


def test_words_that_spare_few_predicates_are_not_computed_early():
    filters = [f"t has 'w{n}'" + (f" and p within {n + 1} km of (0, 0)" if n % 10 == 0 else "") for n in range(1000)]
    assert not len(opened(*filters)._tables.tables.early.evaluator)


def test_only_few_early_entries_take_part_in_guards():
    filters = [f"title has 'brand{n}' and m % {n + 2} = 1" for n in range(200)]
    few, many = ({"title": " ".join(f"brand{n}" for n in range(words)), "m": 1} for words in (2, 40))
    assert check(filters, [few], [many], [few, many]) == 2 * (2 + 40)
    matcher = opened(*filters)
    sizes = [planned(matcher, scanned(matcher, [record]))[0].size[ENTRIES] for record in (few, many)]
    assert sizes[0] < 10 < 200 < sizes[1]


def test_ranges_that_overlap_a_small_share_of_the_others_are_keys():
    filters = [f"account between {n} and {n + 20} and m % {n + 2} = 1" for n in range(1000)]
    assert len(opened(*filters)._tables.tables.guards.key_index.key) > 900, "the others are listed under buckets"
    assert check(filters, [{"account": account, "m": 1} for account in (0, 500, 1019, 1020)]) == 1 + 21 + 1


def test_ranges_that_most_events_satisfy_are_no_keys():
    guards = opened(*(f"price > {n} and t matches '[a-z]{{{n}}}x'" for n in range(100)))._tables.tables.guards
    assert len(guards.key_index.key) < 10


@pytest.mark.parametrize("scope", DERIVED_SCOPES)
def test_a_single_event_resumes_after_its_early_evaluators(scope):
    matcher = Matcher()
    matcher.add_many(
        {str(n): {"scope": SCOPES[scope].format(n=n), "filter": f"m % {n + 1} = 1"} for n in range(1, 200)}
    )
    for n in (3, 150, 3, 41):
        record = fields_of(n) | {"m": 1, "unread": "x"}
        for event in (record, json.dumps(record).encode()):
            assert [match.id for match in matcher.match(event)] == [str(n)]


@pytest.mark.parametrize("text", ["* contains 'abc' and m % {n} = 1", "any a where (x within (1, {n}))"])
def test_early_evaluators_resume_each_kind_of_block_as_it_was_begun(text):
    """An event that the scanner declines makes a block with all fields and without nodes."""
    matcher = Matcher()
    matcher.add_many({str(n): {"scope": f"t version = '1.{n}'", "filter": text.format(n=n)} for n in range(2, 300)})
    plain = {"t": "1.3", "note": "abc", "m": 1, "a": {"x": 1}}
    declined = plain | {"a.x": 1}
    for event, count in (*((plain, 1), (declined, 1)) * 2, (declined, 20), (plain, 100), (declined, 1), (plain, 1)):
        assert [[match.id for match in own] for own in matcher.match_many([event] * count)] == [["3"]] * count
