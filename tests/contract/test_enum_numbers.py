"""Every engine compares an enum by its name and by its number."""

from tests.contract.support import agree, engine, expected, expressible, numbered  # noqa: F401
from tocsin.schemas.codecs.flatten import flatten
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.functions.enums import enum_name
from tocsin.schemas.limits import DEFAULT_LIMITS
from tocsin.schemas.records import Event

INFO, ERROR = enum_name("INFO", 9), enum_name("ERROR", 17)
RECORDS = (
    *({"level": ERROR, "n": 1}, {"level": INFO}, {"level": [INFO, ERROR], "n": 2}),
    *({"level": 18}, {"level": [17, ERROR]}, {"n": 17}),
)
FILTERS = (
    *("level >= 17", "level between 5 and 10", "level = 17", "level = 'ERROR'", "level in ('ERROR'^2, 17^3, 9)"),
    *("level != 17", "level strong != 'INFO'", "level = 17 and n = 1", "level % 2 = 1", "level within ('ERROR')"),
)


def test_an_enum_matches_by_its_name_and_by_its_number(engine):  # noqa: F811
    events = [Event(flatten(record, DEFAULT_LIMITS), source=record) for record in RECORDS]
    population = expressible(engine, numbered(map(parse_filter, FILTERS)))
    assert expected(population, events)
    agree(engine, population, events)
