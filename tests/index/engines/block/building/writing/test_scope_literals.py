"""The substrings that join the patterns of a scope change no match."""

import random

import pytest

from tests.contract.support import agree
from tests.support.seeds import seeds
from tocsin.index.engines.block.building.writing.scope_literals import add_scope_literals
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.predicates import iterate_leaves
from tocsin.schemas.records import Event, Subscription

PIECES = ("ab", "AB", "abc", "ß", "SS", "ẞ", "İ", "i", "ſ", "K", "k", "é", "/", "ς", "Σ")
PATTERNS = (
    *("a glob '*{0}?{1}*'", "a glob '{0}*{1}*' ignore case", "a glob '?{0}*' ignore case", "a glob '*[!x]{0}*{1}'"),
    *("a matches '.*({0}|{1}).+'", "a matches '(?i).*{0}.*{1}.?'", "a matches '.*{0}?{1}+.*'", "a matches '{0}.+|.'"),
    *("lower(a) glob '*{0}*{1}*'", "upper(a) matches '.*{0}.{1}.*'"),
)


SHAPES = (
    *("{0}", "{0}", "{0} or {1}", "{0} and {1}", "not {0}", "not ({0} or {1})"),
    *("{0} or b = 1", "{0} or b != 1", "{0} or not b > 1", "b = 1 and {0} or b = 2 and ({1} or a starts with 'a')"),
)


def scoped(text, costly="b % 3 = 1"):
    return Subscription("s", parse_filter(costly), scope=parse_filter(text))


@pytest.mark.parametrize("seed", seeds(2, 20))
def test_scopes_with_patterns_give_the_oracles_matches(seed):
    rng = random.Random(seed)

    def draw_scope():
        shape = rng.choice(SHAPES)
        return parse_filter(shape.format(*(rng.choice(PATTERNS).format(*rng.choices(PIECES, k=2)) for _ in range(2))))

    def draw_texts():
        return tuple({"".join(rng.choices(PIECES, k=rng.randrange(7))): None for _ in range(rng.randrange(1, 3))})

    population = [Subscription(f"{n:03}", parse_filter("b = 1 or b % 3 = 2"), scope=draw_scope()) for n in range(120)]
    agree(BlockEngine(), population, [Event({"a": draw_texts(), "b": (rng.randrange(1, 3),)}) for _ in range(60)])


@pytest.mark.parametrize("text", ["a = 1", "a glob '/t7/*'", "not a glob '/t7/*/*'", "a matches '[a-z]+'"])
def test_a_scope_without_a_costly_pattern_that_requires_a_text_stays_as_it_is(text):
    subscription = scoped(text)
    assert next(add_scope_literals([subscription])) is subscription


def test_a_cheap_filter_keeps_its_scope():
    subscription = scoped("a glob '/t7/*/*'", "b = 1 and not c starts with 'x'")
    assert next(add_scope_literals([subscription])) is subscription


@pytest.mark.parametrize(
    ("text", "implied"),
    [
        ("a glob '/t7/*/*' or k = 7", "a contains '/t7/' ignore case or k = 7"),
        ("k = 7 or a glob '/t7/*/*' and t has 'x'", "k = 7 or a contains '/t7/' ignore case"),
        ("a glob 'https://*.example/*/projects/*/orders/*/t7/*'", "a contains '/t7/' ignore case"),
    ],
)
def test_a_scope_gains_a_cheap_test_that_tells_its_tenant_from_others(text, implied):
    *tests, _ = next(add_scope_literals([scoped(text)])).scope.args
    assert [*iterate_leaves(parse_filter(implied))] in [[*iterate_leaves(test)] for test in tests]
