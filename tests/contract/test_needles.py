"""Substrings, prefixes and suffixes give the oracle's results, alone and joined into lists."""

import json
import random

import pytest

from tests.contract.support import expected, numbered, rows
from tests.support.index.block_matching import opened, scanned
from tests.support.planning import planned
from tests.support.schemas.source_text import literal
from tests.support.seeds import seeds
from tocsin import Matcher
from tocsin.index.contract.form import CONTAINS
from tocsin.index.engines.block.building.predicates.predicate_ids import COMMON_NEEDLE, LONG_LIST
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.engines.block.matching.chunks.translated_block import HITS, REQUESTS
from tocsin.index.engines.block.translation.strings.first_search import LONG_TEXT
from tocsin.index.events.event_block import EventBlock
from tocsin.index.primitives.text.pattern_index import PatternIndex
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.records import Subscription

PIECES = ("a", "A", "b", "ab", "aaaa", "ß", "ss", "É", "é", "İ", "/usr/lib/", "Σ", "ς", "1")
ATTRIBUTES = ("t", "t", "t", "u", "*", "o.*", "lower(t)", "upper(u)")


def check(population, records):
    """Return the number of matches, which are the oracle's in a block and for each event alone."""
    matcher, events = (
        BlockEngine().open(BlockEngine().build(population)),
        [decode_event(json.dumps(r).encode()) for r in records],
    )
    wanted = expected(population, events)
    assert rows(matcher, scanned(matcher, records)) == wanted
    assert rows(matcher, EventBlock.from_events(events)) == wanted
    for record, event in zip(records[:6], events, strict=False):
        assert rows(matcher, scanned(matcher, [record])) == expected(population, [event]), record
    return len(wanted)


class Draw:
    def __init__(self, seed):
        self.rng = random.Random(seed)

    def text(self, most):
        return "".join(self.rng.choices(PIECES, k=self.rng.randint(0, most)))

    def leaf(self, attribute):
        text, other, case = self.text(3) or "b", self.text(2) or "a", self.rng.choice(("", " ignore case"))
        tests = (
            *(f"{operator} {literal(text)}{case}" for operator in ("contains", "starts with", "ends with") * 2),
            *(f"{end} with any ({literal(text)}, {literal(other)}){case}" for end in ("starts", "ends")),
            *(f"glob {literal(glob)}{case}" for glob in (f"*{text}", f"{text}*", f"*{text}*", f"*{text}*{other}")),
            f"matches '.*{text}[0-9a]+'",
        )
        return f"{attribute} {self.rng.choice(tests)}"

    def part(self):
        attributes = self.rng.choices(ATTRIBUTES, k=2)
        leaves = [self.leaf(self.rng.choice(attributes)) for _ in range(self.rng.choice((1, 1, 2, 4, 7, 30)))]
        return self.rng.choice(("({})", "({})", "not ({})")).format(" or ".join(leaves))

    def subscription(self, number):
        shapes = (
            "{}",
            "k = 1 and {}",
            "k = 1 and {} and {}",
            "{} and ({} or k = 2)",
            "{} and k < field(n)",
            "{} or {}",
        )
        if self.rng.random() < 0.85:
            text = self.rng.choice(shapes).format(self.part(), self.part())
            return Subscription(f"{number:03}", parse_filter(text))
        weighted = " or ".join(f"{self.leaf('t')} ^{self.rng.choice((1, 1, 2))}" for _ in range(4))
        mode, threshold = self.rng.choice((("relaxed", None), ("threshold", 0.4)))
        return Subscription(f"{number:03}", parse_filter(weighted, mode=mode), mode=mode, threshold=threshold)

    def value(self):
        long = self.text(2) + "-" * LONG_TEXT + self.text(3)
        return self.rng.choice((self.text(6), self.text(6), long, [self.text(3), long, 1], ["Ab", "aB"], 1))

    def record(self):
        fields = {"t": self.value(), "u": self.value(), "o": {"v": self.value()}, "k": self.rng.randrange(3), "n": 1}
        return {name: value for name, value in fields.items() if self.rng.random() < 0.9}


@pytest.mark.parametrize("seed", seeds(1, 10))
def test_random_lists_give_the_oracles_scores(seed):
    """Most indexes are small, so that no other subscription makes up for a guard that is too strict."""
    draw, sizes = Draw(seed), (*[2] * 30, 100)
    matches = [check([*map(draw.subscription, range(size))], [draw.record() for _ in range(12)]) for size in sizes]
    assert sum(matches[:-1]) > 50


@pytest.mark.parametrize("size", [2, 6, LONG_LIST + 1])
@pytest.mark.parametrize("shape", ["{}", "k = {n} and {}", "k = {n} and not {}", "{} and length(t) > {n}"])
def test_many_lists_may_share_a_needle(size, shape):
    def either(n):
        return (
            "("
            + " or ".join(f"t contains '{text}'" for text in ("error", *(f"<{n}.{i}>" for i in range(1, size))))
            + ")"
        )

    count = 2 * COMMON_NEEDLE
    population = numbered(parse_filter(shape.format(either(n), n=n)) for n in range(count))
    assert check(population, [{"k": n, "t": text} for n in (0, 3) for text in ("an error", f"<{n}.1>", "<9.1>", "")])


@pytest.mark.parametrize(
    ("text", "lists"),
    [
        (
            "t contains 'a' or t ends with 'b' ignore case or t glob '*c*' or t starts with any ('d', 'e') ignore case",
            1,
        ),
        ("not t contains 'a' and k = 1 and not (t ends with 'b' or t contains 'a')", 1),
        ("t contains 'a' and t contains 'b'", 2),
        ("t contains 'a' or not t contains 'b' or u contains 'a' or u contains 'b'", 3),
    ],
)
def test_the_alternative_texts_of_a_field_are_one_predicate_without_derived_attributes(text, lists):
    form = BlockEngine().compile(numbered([parse_filter(text)]))
    assert (form.kind == CONTAINS).sum() == lists
    assert not any(b"~" in value for value in form.values)


@pytest.mark.parametrize("expensive", ["length(u) = 1", "u matches '[a-z]'", "* = 'x'"])
def test_a_guard_tests_needles(expensive):
    endings = " or ".join(f"t ends with '{n}.exe' ignore case" for n in range(20))
    matcher = opened(f"({endings}) and not t contains 'safe' and {expensive}")
    block = scanned(matcher, [{"t": text, "u": "x"} for text in ("a.exe", "7.EXE", "safe7.exe")])
    translated = planned(matcher, block)[0]
    assert set(translated.request_event[: translated.size[REQUESTS]].tolist()) <= {1}
    assert matcher.match(block).event.tolist() == [1]


def test_a_long_text_is_searched_only_for_a_candidate():
    matcher = opened("k = 1 and t contains 'x'", "any o where (a = 1 and not b = 1) and u contains 'x'")
    records = [{"k": k, "t": f"{k}" + "x" * LONG_TEXT} for k in range(4)]
    assert planned(matcher, scanned(matcher, records))[0].size[HITS] == 1
    records.append({"o": {"a": 1}, "u": "x" * LONG_TEXT})
    assert [match[:2] for match in rows(matcher, scanned(matcher, records))] == [(1, 0), (4, 1)]


def test_hits_that_re2_confirms_may_outgrow_their_buffer():
    matcher = opened(*(f"t matches '[0-9]+|{letter}'" for letter in "abcdefghijklmnopqrstuvwxyz"))
    assert len(matcher.match(scanned(matcher, [{"t": str(n)} for n in range(3000)]))) == 26 * 3000


@pytest.mark.parametrize("attribute", ["t", "upper(t)"], ids=["first phase", "second phase"])
@pytest.mark.parametrize("error", [KeyboardInterrupt, MemoryError])
def test_a_matcher_works_after_an_exception_in_the_call_of_re2(attribute, error, monkeypatch):
    def fail(*_):
        raise error

    matcher = Matcher()
    matcher.add_many({f"{n:03}": f"{attribute} matches '{n}-[0-9]+'" for n in range(200)})
    assert matcher.match_many([{"t": "x"}] * 50) == [[]] * 50
    with monkeypatch.context() as patch:
        patch.setattr(PatternIndex, "confirm", fail)
        with pytest.raises(error):
            matcher.match({"t": "107-1"})
    assert [match.id for match in matcher.match({"t": "108-1"})] == ["108"]
