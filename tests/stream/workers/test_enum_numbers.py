"""A Protobuf enum also compares by its number. Whatever saw only its name still does."""

import json
import random

import msgspec
import pytest
from google.protobuf.json_format import ParseDict

from tests.contract.support import expected, numbered, opened, rows
from tests.support.seeds import seeds
from tests.support.stream.binary_decodings import descriptor_set, event_of
from tests.support.stream.worker_records import batch_of
from tests.support.stream.worker_tasks import run, task_for
from tocsin.index.alerts.keys import read_key
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.tools.attribute_problems import find_attribute_problems
from tocsin.index.tools.explain.evidence import evidence
from tocsin.index.tools.explain.predicate_lines import describe_predicates
from tocsin.schemas.codecs.protobuf.descriptor_set import load_message, select_message
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.functions.enums import is_numbers_name, numbers_name
from tocsin.schemas.functions.record_types import without_markers
from tocsin.schemas.semantics.reference.oracle import matches
from tocsin.stream.records.decoding import Decoding
from tocsin.stream.tasks.match_task import MatchTask
from tocsin.stream.tasks.rows import Kind, values_of
from tocsin.stream.tasks.spool import SpoolPlan
from tocsin.stream.workers.event_batch import decode_batch

LEVELS = {"UNSET": 0, "INFO": 9, "WARN": 13, "ERROR": 17, "FATAL": 21, "OFF": -1}
FILE = """
name: "log.proto" package: "log" syntax: "proto3"
enum_type { name: "Level" LEVELS }
enum_type { name: "Kind" value { name: "NONE" number: 0 } value { name: "AUDIT" number: 17 } }
message_type {
  name: "Line"
  field { name: "level" number: 1 type: TYPE_ENUM type_name: ".log.Level" }
  field { name: "kind" number: 2 type: TYPE_ENUM type_name: ".log.Kind" }
  field { name: "seen" number: 3 type: TYPE_ENUM type_name: ".log.Level" label: LABEL_REPEATED }
  field { name: "by" number: 4 type: TYPE_MESSAGE type_name: ".log.Line.ByEntry" label: LABEL_REPEATED }
  field { name: "lines" number: 5 type: TYPE_MESSAGE type_name: ".log.Line" label: LABEL_REPEATED }
  field { name: "n" number: 6 type: TYPE_INT32 }
  nested_type {
    name: "ByEntry" options { map_entry: true }
    field { name: "key" number: 1 type: TYPE_STRING }
    field { name: "value" number: 2 type: TYPE_ENUM type_name: ".log.Level" }
  }
}
""".replace("LEVELS", " ".join(f'value {{ name: "{name}" number: {number} }}' for name, number in LEVELS.items()))
HOW = Decoding("protobuf", descriptor_set=select_message(descriptor_set(FILE), "log.Line"), message="log.Line")
Line = load_message(HOW.descriptor_set, "log.Line")

LINE = {
    "level": "ERROR",
    "kind": "AUDIT",
    "seen": ["INFO", "WARN"],
    "by": {"db": "FATAL"},
    "lines": [{"level": "WARN", "n": 1}, {"level": "OFF", "n": 2, "lines": [{"level": "INFO"}]}],
    "n": 16,
}
LONG_LIST = ", ".join(map(str, range(17, 400)))
BY_NUMBER = (
    *("level >= 17", "level = 17", "level = 17.0", "level in (17, 21)", f"level in ({LONG_LIST})", "not level < 17"),
    *("level != 9", "level strong != 9", "level not in (9, 13)", "level = 17 and level = 'ERROR'", "by.db > 20"),
    *("seen contains all (9, 'WARN')", "any seen where (@ = 13 and @ = 'WARN')", "lines.level < 0", "lines.kind = 0"),
    *("any lines where (level = 13 and n = 1)", "any lines where (any lines where (level between 9 and 10))"),
    *("level + 1 > 17", "level + 1 = 18", "level - n = 1", "n + level = 33", "to_number(level) within (17, 21)"),
    *("to_number(level) > field(n)", "to_number(level) = field(to_number(kind))", "level * 2 > field(n)"),
)
NOT_BY_NUMBER = (
    *("level > 17", "level != 17", "level strong != 17", "level not in (17, 21)", f"level not in ({LONG_LIST})"),
    *("any lines where (level = 13 and n = 2)", "any seen where (@ = 9 and @ = 'WARN')", "level within (17)"),
)
BY_NAME = (
    *("level = 'ERROR'", "level != 'INFO'", "level strong != 'INFO'", "level within ('ERROR', 'FATAL')"),
    *("level equals ('ERROR')", "seen equals ('INFO', 'WARN')", "count(level) = 1", "count(seen) = 2", "* = 'ERROR'"),
    *("by.* within ('FATAL')", "any seen where (@ within ('INFO'))", "any lines where (level within ('WARN'))"),
    *("level is distinct from field(kind)", "level > field(kind)", "length(level) = 5"),
)
NOT_BY_NAME = (
    *("level != 'ERROR'", "level not in ('ERROR')", "level = field(kind)", "level <= field(kind)", "level > field(n)"),
    *("level > field(n - 1)", "* = 17", "by.* > 0", "any lines where (* = 13)", "level = '17'"),
)
TRUE, FALSE = (*BY_NUMBER, *BY_NAME), (*NOT_BY_NUMBER, *NOT_BY_NAME)


def encode(fields):
    return ParseDict(fields, Line()).SerializeToString()


def decode(matcher, values):
    task = MatchTask("", 0, "t", HOW, 0, "match", False, SpoolPlan("", 0))
    return decode_batch(task, batch_of(*((None, value, []) for value in values)), matcher.projection)


def compare(filters, lines):
    """Assert that the engine gives the oracle's matches and scores for scanned messages."""
    population, values = numbered(map(parse_filter, filters)), list(map(encode, lines))
    matcher, events = opened(BlockEngine(), population), [event_of(HOW, value) for value in values]
    assert rows(matcher, decode(matcher, values).block) == expected(population, events), filters


def test_the_oracle_sees_the_number_only_in_lists_ranges_and_functions():
    event = event_of(HOW, encode(LINE))
    assert tuple(text for text in TRUE + FALSE if matches(parse_filter(text), event)) == TRUE


@pytest.mark.core
def test_the_engine_agrees_while_other_filters_compare_the_same_enums_with_numbers():
    compare(TRUE + FALSE, [LINE])
    compare(TRUE + FALSE, [LINE, {}, {"level": 18, "seen": [17, 99]}])


def test_each_filter_alone_is_given_the_numbers_that_it_needs():
    for text in (*BY_NUMBER, *NOT_BY_NUMBER):
        compare([text], [LINE, {}])


def test_a_number_that_the_schema_lacks_is_the_only_value():
    event = event_of(HOW, encode({"level": 18}))
    assert event.attributes["level"] == (18,)
    assert matches(parse_filter("level >= 17 and level within (18)"), event)


def test_the_scanner_adds_only_the_numbers_that_a_filter_compares():
    def added(*filters):
        decoded = decode(opened(BlockEngine(), numbered(map(parse_filter, filters))), [encode(LINE)])
        assert decoded.slow_events == 0
        return [name for name in decoded.block.attributes if is_numbers_name(name)]

    assert added(*BY_NAME, "n > 3") == []
    assert added(*BY_NAME, "kind = 17") == [numbers_name("kind")]


def draw_line(rng, depth=0):
    def level():
        return rng.choice(list(LEVELS)) if rng.random() < 0.995 else 18

    lines = [draw_line(rng, depth + 1) for _ in range(rng.randrange(3) if depth < 2 else 0)]
    seen = [level() for _ in range(rng.randrange(3))]
    by = {rng.choice(("db", "ui")): level()}
    return {
        "level": level(),
        "kind": rng.choice((0, 17)),
        "seen": seen,
        "by": by,
        "lines": lines,
        "n": rng.randrange(22),
    }


def draw_filter(rng, depth=0):
    if depth < 2 and rng.random() < 0.4:
        form = rng.choice(("({} and {})", "({} or not {})", "any lines where ({} and {})", "at least 1 of ({}, {})"))
        return form.format(draw_filter(rng, depth + 1), draw_filter(rng, depth + 1))
    forms = (
        *("{a} >= {n}", "{a} = {n}", "{a} != {n}", "{a} in ({s}, {n})", "{a} strong not in ({n})", "{a} = {s}"),
        *("{a} within ({s}, 'WARN')", "{a} equals ({s})", "{a} = field(kind)", "{a} > field(n + {n})", "* = {n}"),
        *("{a} * 2 + n > {n}", "to_number({a}) * {n} + n > 99", "abs({a}) = {n}", "count({a}) = 1", "n = {n}"),
        *("any seen where (@ > {n})", "any seen where (not @ within ({s}))", f"{{a}} in ({LONG_LIST})"),
    )
    names = ("level", "level", "seen", "by.db", "lines.level", "kind")
    name, number = rng.choice(list(LEVELS.items()))
    return rng.choice(forms).format(a=rng.choice(names), s=f"'{name}'", n=rng.choice((number, 17, 14)))


@pytest.mark.parametrize("seed", seeds(3, 60))
def test_random_filters_and_messages_give_the_matches_and_scores_of_the_oracle(seed):
    rng = random.Random(seed)
    for filters, events in ((1, 9), (3, 1), (8, 20), (90, 1), (90, 30)):
        compare([draw_filter(rng) for _ in range(filters)], [draw_line(rng) for _ in range(events)])


def test_an_alert_key_has_only_the_names():
    block = decode(opened(BlockEngine(), numbered([parse_filter("level >= 17 and seen > 0")])), [encode(LINE)]).block
    assert read_key(block, ["level", "seen"]) == (b'{"level":["ERROR"],"seen":["INFO","WARN"]}', [1, 2])


def test_a_body_has_only_the_names(tmp_path):
    task = msgspec.structs.replace(task_for(tmp_path, {"s": "level >= 17"}, 1), decoding=HOW, include_event=True)
    known, unknown = {"level": "ERROR", "seen": ["INFO"]}, {"level": 18, "seen": ["INFO"]}  # only the first is scanned
    answers = run(task, batch_of(*((None, encode(line), []) for line in (known, {"level": "WARN"}, unknown))))
    bodies = [json.loads(value)["event_body"] for value in values_of(answers, Kind.NOTIFICATION)]
    assert bodies == [{"kind": "NONE", "by": {}, "lines": [], "n": 0} | line for line in (known, unknown)]


def test_explain_and_preview_show_the_number_and_report_no_wrong_type():
    event, leaf = event_of(HOW, encode(LINE)), parse_filter("level > 17")
    assert list(describe_predicates([leaf], event)) == ["false  level > 17  (level: 'ERROR', numbered 17)"]
    assert evidence(parse_filter("level >= 17"), event).met == evidence(parse_filter("level != 17"), event).against
    assert evidence(parse_filter("level >= 17"), event).met == (17,)
    assert find_attribute_problems(parse_filter("level > 17 or any lines where (level + 1 = 3)"), [event]) == []
    assert not any(map(is_numbers_name, without_markers(event.attributes)))


@pytest.mark.parametrize("text", ["level within (17, 21)", "level equals (17)", "level > field(n)", "n < field(level)"])
def test_a_test_that_sees_only_the_name_is_told_how_to_read_the_number(text):
    assert "use to_number(level)" in evidence(parse_filter(text), event_of(HOW, encode(LINE))).wrong_type
