"""Kernels stand in for the evaluators of words, ``*``, arithmetic, points, proximity and comparisons."""

import json
import math
import random
from collections import Counter
from unittest.mock import Mock

import pytest

from tests.contract.support import expected, numbered, rows
from tests.support.index.block_matching import opened, scanned
from tests.support.planning import planned
from tests.support.schemas.source_text import literal
from tests.support.seeds import seeds
from tocsin import Matcher
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.engines.block.matching.chunks.translated_block import ENTRIES, REQUESTS
from tocsin.index.engines.block.matching.evaluation import lazy_rows
from tocsin.index.engines.block.translation.stand_ins import deriving
from tocsin.index.events.event_block import EventBlock
from tocsin.index.primitives.text.pattern_index import PatternIndex
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.expression import GeoDistance
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.functions import stems
from tocsin.schemas.functions.geo import Point, distance
from tocsin.schemas.functions.record_types import TYPED
from tocsin.schemas.functions.words import is_bounded_by_words, split, unaccent
from tocsin.schemas.records import Event

WORDS = (
    "one",
    "Two",
    "l'eau",
    "eau",
    "c++",
    "c",
    "trace_id:f3a9",
    "f3a9",
    "개발자를",
    "개발",
    "データ",
    "Été",
    "ete",
    "x",
)
RARE_WORDS = ("İzmir'de", "e\u0301te\u0301", "デー・タ")
NUMBERS = (0, 1, 2, 3, -7, 0.5, 2.5, -0.1, 2**53 + 1, 2**62, -(2**63), 1e308, "2", True)

TEXT_TESTS = (
    *("{a} has {w}", "{a} has any ('eau' ^2, 'two' ^3, 'c')", "{a} has all ({w}, {w})"),
    *("{a} has '{v} {v}'", "{a} has prefix {p}"),
    *("{a} has {w} ignore accents", "{a} has {w} within 1 words of {w}", "{a} has 'one x' within 2 words of {w}"),
    *("{a} contains {p} ignore case", "{a} ends with {w}", "{a} in ('one' ^3, 'x', 'Two')", "lower({a}) has {w}"),
    *("{a} matches '.*(o|T)[a-z]+ .*'", "{a} matches '[^ ]*'", "{a} glob '*e*x*'", "{a} within ({w}, 1)", "{a} exists"),
    *("stem({a}, 'english') has any ({w} ^2, 'ones')", "stem({a}, 'french') has '{v} {v}'"),
    *("stem({a}, 'english') has 'ones' within 1 words of {w}", "stem({a}, 'turkish') in ({w}, 'izmir' ^2)"),
)
NUMBER_TESTS = (
    *("n * {c} + m < 3", "n / m in (1 ^2, 0.5, 2)", "n % m = 1", "abs(n - m) > {c}", "round(n * {c}) % 2 in (0, 1 ^2)"),
    *("floor(n) + ceil(m / {c}) >= 2", "n * (m + k * 2) exists", "n + 1 = 9007199254740994", "* = 2", "o.* > 1"),
    *("n < field(m)", "n >= field(o.p.r)", "n = field(k)", "t contains field(o.u)", "lower(t) <= field(o.p.q)"),
)


class Draw:
    def __init__(self, seed):
        self.rng = random.Random(seed)

    def __getitem__(self, name):
        choose = self.rng.choice
        return {
            "a": choose(("t", "t", "o.u", "*", "o.*", "o.p.*")),
            "w": literal(choose(WORDS)),
            "v": choose(WORDS).replace("'", "''"),
            "p": literal(choose(("on", "tw", "f3", "개발", "デー"))),
            "c": choose((0.5, 1.1, 2, -3)),
        }[name]

    def leaf(self):
        template = self.rng.choice(self.rng.choice((TEXT_TESTS, TEXT_TESTS, NUMBER_TESTS)))
        pieces = template.replace("}", "{").split("{")
        return "".join(str(self[piece]) if place % 2 else piece for place, piece in enumerate(pieces))

    def filter(self):
        shapes = ("{}", "{}", "{} and {}", "{} and not {}", "k = 1 and ({} or {})", "({} and {} or {}) and not {}")
        return self.rng.choice(shapes).format(*(self.leaf() for _ in range(4)))

    def text(self):
        return " ".join(self.rng.choices(WORDS * 12 + RARE_WORDS, k=self.rng.choice((1, 1, 3, 6))))

    def values(self, draw):
        return draw() if self.rng.random() < 0.85 else [draw(), draw()]

    def number(self):
        return self.rng.choice(NUMBERS[: self.rng.choice((7, 7, 7, None))])

    def record(self):
        text, number = (lambda: self.values(self.text)), (lambda: self.values(self.number))
        fields = {"t": text(), "n": number(), "m": number(), "o": {"u": text(), "p": {"q": text(), "r": number()}}}
        weights = {"$weights": {"t": 2, "n": 0.5, "o.p.q": 3}} if self.rng.random() < 0.3 else {}
        return {name: one for name, one in fields.items() if self.rng.random() < 0.9} | {"k": number()} | weights


@pytest.mark.parametrize("seed", seeds(2, 20))
def test_single_events_and_blocks_give_the_oracles_scores(seed):
    """Each index is small, so that no other subscription makes up for a pattern that was wrongly dropped."""
    draw, matches = Draw(seed), 0
    for _ in range(40):
        filters, records = [draw.filter() for _ in range(3)], [draw.record() for _ in range(5)]
        matcher, population = opened(*filters), numbered(map(parse_filter, filters))
        for some in (*([record] for record in records[:3]), [*records, records[0]]):
            events = [decode_event(json.dumps(record).encode()) for record in some]
            wanted = expected(population, events)
            assert rows(matcher, scanned(matcher, some)) == wanted, (filters, some)
            assert rows(matcher, EventBlock.from_events(events)) == wanted, (filters, some)
            matches += len(wanted)
    assert matches > 100


@pytest.mark.parametrize(
    "text",
    [
        *("t has all ('f3a9', 'final.json')", "t has 'wrote report'", "t has prefix 'rep'", "u has '개발'"),
        *("t has 'wrote' within 5 words of 'f3a9'", "* contains 'TRACE' ignore case", "o.* = 3", "* has 'wrote'"),
        *("n * 1.07 + o.m < 9", "p within 1 km of (52.5, 13.4)", "* has 'wrote' within 5 words of 'f3a9'"),
        "* has 'a' within 1 words of 'b' or t has 'wrote' within 0 words of 'report'",
        *("n < field(o.m)", "lower(t) contains field(lower(v))", "q within 1 km of (52.5, 13.4)"),
        *(f"not {name} within 1 km of (52.5, 13.4)" for name in "to"),
        *("stem(t, 'english') has 'reports'", "stem(t, 'english') has 'reports' within 0 words of 'wrote'"),
    ],
)
def test_a_common_event_needs_no_evaluator(text):
    record = {"t": "Wrote report final.json trace_id:f3a9", "u": "개발자를", "n": 2, "o": {"m": 3}, "p": [13.4, 52.5]}
    record |= {"v": "REPORT", "q": "52.5, 13.4"}
    matcher = opened(text)
    assert len(rows(matcher, scanned(matcher, [record]))) == 1  # this also fills in the table of characters
    assert planned(matcher, scanned(matcher, [record]))[0].size[REQUESTS] == 0


@pytest.mark.parametrize(
    ("common", "rare"),
    [
        ("t has 'a' within 1 words of 'b'", "upper(t) has 'a' within 1 words of 'b'"),
        ("t has 'a' within 1 words of 'b'", "o.* has 'a' within 1 words of 'b'"),
        ("p within 1 km of (1, 2)", "q within 1 km of (1, 2)"),
        ("t = field(o.t)", "length(t) = field(n)"),
    ],
)
def test_only_the_predicate_that_a_kernel_declines_goes_to_python(common, rare):
    matcher, record = opened(common, rare), {"t": "a b", "o": {"t": "a b"}, "p": [2, 1], "q": "POINT (2 1)", "n": 3}
    assert len(rows(matcher, scanned(matcher, [record]))) == 2
    translated = planned(matcher, scanned(matcher, [record]))[0]
    (evaluator,) = translated.request_evaluator[: translated.size[REQUESTS]]
    assert len(matcher._tables.evaluators[evaluator].rows) == 1


COMPARED = (*NUMBERS, float(2**53), 2**53, False, "", "a", "A", "ab", "Ba", "İ", "i̇", [1, "a"], list(range(9)), None)


def test_a_comparison_of_any_two_values_gives_the_oracles_answer():
    sides = ("a {} field(b)", "lower(a) {} field(lower(b))", "a {} field(lower(b))", "a {} field(a)")
    relations = ("=", "<", "<=", ">", ">=", "starts with", "ends with", "contains")
    filters = [side.format(relation) for side in sides for relation in relations]
    matcher, population = opened(*filters), numbered(map(parse_filter, filters))
    for left in COMPARED:
        for some in ([{"a": left, "b": right} for right in COMPARED], [{"b": left}, {"a": left, "b": left}]):
            events = [decode_event(json.dumps(record).encode()) for record in some]
            assert rows(matcher, scanned(matcher, some)) == expected(population, events), left
    assert not rows(matcher, EventBlock.from_events([Event({"a": (math.nan,), "b": (math.nan,)})]))


def test_a_point_in_a_string_gives_the_oracles_answer():
    numbers = (
        "0",
        "-0",
        "1",
        "01.50",
        "-1.5",
        "1.",
        ".5",
        "+1",
        "1e0",
        " 1",
        "1.1.1",
        "-",
        "",
        "x",
        "91",
        "0.1",
        "1" * 16,
    )
    texts = [f"{lat}{comma}{lon}" for lat in numbers for comma in (",", ", ", " ") for lon in numbers]
    texts += ["POINT (1 1)", " point(1 1) ", "Point", "Paris, (1 1)", "1,1,1", "0.1000000000000000055,0.1"]
    texts += ["POINT Z (1 1 9)", "POINT ZM (1 1 9 2)"]
    filters = ("p within box (-90, -180, 90, 180)", "p within box (0.1, 0.1, 1.5, 1.5)", "p within 1 km of (-1.5, 1)")
    matcher, population = opened(*filters), numbered(map(parse_filter, filters))
    for value in (*texts, {}, {"name": 1}, {"lat": 1}, [{}]):
        records = [{"p": value}]
        assert rows(matcher, scanned(matcher, records)) == expected(
            population, [decode_event(json.dumps(records[0]).encode())]
        ), value


IN_CONTEXT = "aeiIk3+#.' \n\u0131İıé\u0301\u0307\u0323\u0345øæй\u0306\u05d0\u05b8デ・ｶﾞ\u1100\u1161가™\u00ad\U000e0080"
"""Characters whose normal form, accents or words depend on their neighbours."""


@pytest.mark.parametrize("seed", seeds(1, 10))
def test_the_kernel_finds_the_oracles_words_in_any_text(seed):
    rng = random.Random(seed)
    texts = ["".join(rng.choices(IN_CONTEXT, k=rng.choice((2, 3, 6, 12, 90)))) for _ in range(40)]
    texts += ["c+\u0131 \u0131l\u0131k", "İzmir'de cafe\u0301", "Café " * 20]
    words = {word for text in texts for word in split(text, signs=True) if len(word) < 5}
    keywords = sorted(filter(is_bounded_by_words, words))  # a suffix such as 'de is not a valid keyword
    filters = [f"unaccent(t) = {literal(unaccent(text))}" for text in texts if text.isprintable()]
    filters += [
        f"t has {literal(word)}{option}" for word in rng.sample(keywords, 40) for option in ("", " ignore accents")
    ]
    records = [{"t": text} for text in texts]
    matcher, events = opened(*filters), [decode_event(json.dumps(record).encode()) for record in records]
    wanted = expected(numbered(map(parse_filter, filters)), events)
    assert len(wanted) > 40
    assert rows(matcher, scanned(matcher, records)) == rows(matcher, scanned(matcher, records)) == wanted
    assert planned(matcher, scanned(matcher, records))[0].size[REQUESTS] == 0


def test_much_text_goes_to_the_columns_and_scores_once():
    filters = ("t has any ('a', 'b' ^2)", "t has 'b a'", "t has 'b' within 0 words of 'a'")
    records = [{"t": "b a"}, {"t": "a " * deriving.MAX_TEXT_BYTES}, {"t": "b"}]
    matcher, events = opened(*filters), [decode_event(json.dumps(record).encode()) for record in records]
    assert planned(matcher, scanned(matcher, records))[0].size[REQUESTS] > 0
    assert rows(matcher, scanned(matcher, records)) == expected(numbered(map(parse_filter, filters)), events)


def test_a_word_is_stemmed_once_for_each_language(monkeypatch):
    matcher = opened("stem(t, 'english') has 'zebras'", "stem(t, 'dutch') has 'zebras' within 0 words of 'lopen'")
    monkeypatch.setattr(stems, "version", lambda: "with an empty cache")
    monkeypatch.setattr(stems, "stem", stem := Mock(wraps=stems.stem))
    for text, count in (("zebras", 1), ("zebras lopen", 2), ("lopen zebras", 2)):
        assert len(rows(matcher, scanned(matcher, [{"t": text}]))) == count
    stemmed = Counter(word for call in stem.call_args_list for word in call.args[0].split())
    assert stemmed == {"zebras": 2, "lopen": 2}


@pytest.mark.parametrize("count", [3, 3000, 20_000], ids=["few", "colliding", "columns"])
def test_stems_of_any_number_and_length_give_the_oracles_answers(count):
    words = [f"{'a' * (n % 7 == 0) * (n % 71)}w{n}ings" for n in range(count)]
    filters = [
        f"stem(t, '{language}') has {test}"
        for language in ("english", "german")
        for test in (f"'{words[0]} {words[1]}'", f"'{words[-1]}' within 0 words of '{words[-2]}'", f"'{words[2][:-1]}'")
    ]
    records = [{"t": " ".join(words)}, *[{"t": ["", "w"]}] * 15, {"t": " ".join(reversed(words))}]
    matcher, events = opened(*filters), [decode_event(json.dumps(record).encode()) for record in records]
    wanted = expected(numbered(map(parse_filter, filters)), events)
    assert len(wanted) >= 8
    assert rows(matcher, scanned(matcher, records)) == rows(matcher, scanned(matcher, records)) == wanted


def test_a_result_outside_of_all_ranges_gets_no_entry():
    filters = [f"{name} * {c} + m between 5 and {c + 9}" for name in ("n", "to_number(t)") for c in range(2, 40)]
    records = [{"n": n, "t": str(n), "m": 1} for n in (-5, 2, 1000)]
    matcher, events = opened(*filters), [decode_event(json.dumps(record).encode()) for record in records]
    wanted = expected(numbered(map(parse_filter, filters)), events)
    assert rows(matcher, scanned(matcher, records)) == wanted
    assert planned(matcher, scanned(matcher, records))[0].size[ENTRIES] <= len(wanted) + 4 * len(records)


def test_a_formula_of_a_long_array_goes_to_the_columns():
    """The kernel would look up ``m`` once for each value of ``n``."""
    filters, records = ("n * m in (6, 8 ^2)",), [{"n": 3, "m": 2}, {"n": list(range(500)), "m": 2}]
    matcher, events = opened(*filters), [decode_event(json.dumps(record).encode()) for record in records]
    assert planned(matcher, scanned(matcher, records))[0].size[REQUESTS] > 0
    assert rows(matcher, scanned(matcher, records)) == expected(numbered(map(parse_filter, filters)), events)


@pytest.mark.parametrize("function", ["{}", "upper({})"], ids=["kernel", "evaluator"])
def test_any_field_omits_metadata_and_added_types(function):
    filters = [f"{function.format(name)} = '{value}'" for name, value in (("*", "A"), ("c.*", "B"), ("*", "K"))]
    fields = {"$type": ("A",), "c.$type": ("B",), "$key": ("K",), "$headers.h": ("K",), "c.x": (1,)}
    events = [
        Event(fields | {TYPED: (True,)}),
        Event(fields),
        Event({"$keys": ("K",), "x$type": ("A",), TYPED: (True,)}),
    ]
    found = rows(opened(*filters), EventBlock.from_events(events))
    assert [match[:2] for match in found] == [(1, 0), (1, 1), (2, 0), (2, 2)]


def test_a_point_on_the_edge_of_a_circle_gets_the_oracles_answer():
    rng = random.Random(2)
    points = [Point(rng.uniform(-90, 90), rng.uniform(-180, 180)) for _ in range(60)]
    edges = [(centre, distance(centre, point)) for centre, point in zip(points[:30], points[30:], strict=True)]
    shapes = [GeoDistance("p", *centre, math.nextafter(meters, to)) for centre, meters in edges for to in (0, math.inf)]
    population, records = numbered(shapes), [{"p": [point.lon, point.lat]} for point in points[30:]]
    matcher = BlockEngine().open(BlockEngine().build(population))
    events = [decode_event(json.dumps(record).encode()) for record in records]
    assert rows(matcher, scanned(matcher, records)) == expected(population, events)


def test_a_pattern_is_confirmed_only_if_the_rest_of_a_rule_holds(monkeypatch):
    confirmed, confirm = [], PatternIndex.confirm
    monkeypatch.setattr(PatternIndex, "confirm", lambda *call: confirmed.extend(call[2]) or confirm(*call))
    matcher = opened("t contains 'x' and t matches '.*[0-9]+'", "length(t) = 3 and not t matches '[a-z]y[0-9]*'")
    records = [{"t": text} for text in ("a1", "x1", "ay12", "ay1", "by")]
    assert [match[:2] for match in rows(matcher, scanned(matcher, records))] == [(1, 0)]
    assert set(confirmed) == {b"x1", b"ay1"}


def test_whether_a_pattern_matters_is_decided_for_each_event():
    matcher = opened("t matches '[a-z]+[0-9]+' and (k > 1 or u contains 'q')")
    records = [{"t": [f"{i}a{i}", f"a{i}", f"b{i}"], "k": [-1, i % 3]} for i in range(7)]
    assert [match[0] for match in rows(matcher, scanned(matcher, records))] == [2, 5]
    assert [len(rows(matcher, scanned(matcher, [record]))) for record in records] == [0, 0, 1, 0, 0, 1, 0]


def test_fields_are_decoded_at_once_when_most_events_turn_out_to_need_them():
    matcher = Matcher()
    matcher.add("s", "kind = 'log' and * contains 'x'")
    for kind, is_complete in (("other", False), ("log", True)):
        for _ in range(40):
            assert len(matcher.match({"kind": kind, "text": "x"})) == (kind == "log")
        assert matcher._current()[1].decoder.projection.is_complete == is_complete


@pytest.mark.parametrize("top", [None, 1])
def test_a_long_list_of_prefixes_gives_the_oracles_scores(top):
    prefixes = [f"w{number}x" for number in range(4 * lazy_rows.SHORT_PROGRAM)]
    population = numbered([parse_filter(f"t has any prefix ({', '.join(map(literal, prefixes))})")])
    matcher = BlockEngine().open(BlockEngine().build(population))
    events = [Event({"t": (" ".join(f"{prefix}y" for prefix in prefixes[at::50]),)}, top=top) for at in range(12)]
    for some in (events[:1], events):
        assert rows(matcher, EventBlock.from_events(some)) == expected(population, some)
