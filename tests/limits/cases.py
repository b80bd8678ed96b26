"""For each kind of predicate and function, the filters and the events that make it as costly as the limits allow."""

import random
from collections.abc import Callable
from typing import Any, NamedTuple

from tocsin.schemas.functions.derived import CALENDAR_PARTS
from tocsin.schemas.limits import DEFAULT_LIMITS
from tocsin.schemas.validation.common import MAX_DERIVE_DEPTH

VALUES = DEFAULT_LIMITS.list_length
BYTES = DEFAULT_LIMITS.record_bytes - 1000

Fields = Callable[[random.Random, float], dict[str, Any]]


class Case(NamedTuple):
    """A predicate that `tests.limits.measure` repeats as often as one subscription allows.

    Attributes
    ----------
    predicate
        Returns the n-th predicate. All are different.
    fields
        Returns the fields of an event that has this share of the largest size.
    extreme
        One predicate whose own lists, texts or nesting are at their limits.
    share
        The size of the largest event, if one of full size would take minutes.
    """

    predicate: Callable[[int], str]
    fields: Fields
    extreme: str | None = None
    share: float = 1.0


def scaled(limit, share):
    return max(1, int(limit * share))


def array(draw):
    """Return events whose field ``a`` has the largest number of values."""
    return lambda rng, share: {"a": [draw(rng) for _ in range(scaled(VALUES, share))]}


def number(rng):
    return rng.randrange(4 * VALUES)


def text(rng):
    return " ".join(f"{rng.choice(('w', 'w', 'É'))}{rng.randrange(VALUES)}" for _ in range(5))


def instant(rng):
    return f"{rng.randrange(1990, 2040)}-0{rng.randrange(1, 10)}-1{rng.randrange(10)}T0{rng.randrange(10)}:30:15Z"


def version(rng):
    return f"{rng.randrange(VALUES)}.{rng.randrange(9)}.0-rc{rng.randrange(9)}"


def address(rng):
    return f"10.{rng.randrange(60)}.{rng.randrange(256)}.{rng.randrange(256)}"


def point(rng):
    return {"lat": round(rng.uniform(-3, 3), 3), "lon": round(rng.uniform(-3, 3), 3)}


def listed(item, count=VALUES):
    return ", ".join(map(item.format, range(count)))


def template(form: str) -> Callable[[int], str]:
    return lambda n: form.format(n=n, m=n + 2, half=n // 2, high=n // 256, low=n % 256)


def runs(rng, share):
    """Each string contains most predicates of `run_of`."""
    return {"a": [f"{'a' * 70}{'b' * 70}{number(rng)}" for _ in range(scaled(BYTES // 150, share))]}


def run_of(n):
    return "a" * (n % 70 + 1) + "b" * (n // 70 + 1)


def long_text(rng, share):
    return {"a": " ".join(f"w{rng.randrange(9000)}" for _ in range(scaled(BYTES // 6, share)))}


def many_fields(*values):
    return lambda rng, share: {f"f{n}": rng.choice(values) for n in range(scaled(2 * VALUES, share))}


def empty_objects(rng, share):
    return {"a": [{}] * scaled(BYTES // 3, share)}


def nested(depth, inner):
    """Return events that have the ``inner`` ones below ``a.a.a…``."""

    def fields(rng, share):
        found = inner(rng, share)
        for _ in range(depth):
            found = {"a": found}
        return found

    return fields


def path(n):
    return ".".join("a" * (n % 120 + 1))


def function(call, draw, test="exists", inner=None):
    """Return the case of a function that thousands of predicates apply, one of them to the most values.

    A function that cannot take its own result is applied to the deepest nest of ``inner``.
    """

    def fields(rng, share):
        return array(draw)(rng, share) | {f"f{n}": draw(rng) for n in range(scaled(200, share))}

    deepest = "a"
    for _ in range(MAX_DERIVE_DEPTH - test.count("%") - 1):
        deepest = (inner or call).format(deepest)
    deepest = call.format(deepest)
    return Case(lambda n: f"{call.format(f'f{n}' if n else 'a')} {test}", fields, f"{deepest} {test}")


NUMBERS, TEXTS, POINTS = array(number), array(text), array(point)

PREDICATES = {
    "in": Case(template("a in ({n}, -{m})"), NUMBERS, f"a in ({listed('{}', 140_000)})"),
    "not in": Case(template("a not in ({n}, -{m})"), NUMBERS, f"a strong not in ({listed('{}')})"),
    "range": Case(template("{n} < a < {m}"), NUMBERS),
    "range of times": Case(lambda n: f"a > time '{1000 + n // 2:04}-0{1 + n % 2}-01T00:00:00Z'", array(instant)),
    "exists": Case(template("f{n} exists"), many_fields(1, None)),
    "not exists": Case(template("f{n} not exists"), many_fields(1, None)),
    "contains all": Case(template("a contains all ({n}, {m})"), NUMBERS, f"a contains all ({listed('{}')})"),
    "within": Case(template("a within ({n}, {m})"), NUMBERS, f"a within ({listed('{}')})"),
    "equals": Case(template("a equals ({n}, {m})"), NUMBERS, f"a equals ({listed('{}')})"),
    "starts with": Case(template("a starts with 'w{n}'"), TEXTS, f"a starts with '{'w' * 500_000}'"),
    "ends with": Case(template("a ends with 'w{n}'"), TEXTS, f"a ends with '{'w' * 500_000}'"),
    "starts with any": Case(
        template("a starts with any ('w{n}', 'É{m}')"), TEXTS, "a starts with any ({})".format(listed("'w{}'", 100_000))
    ),
    "ends with any": Case(
        template("a ends with any ('w{n}', 'É{m}')"), TEXTS, "a ends with any ({})".format(listed("'w{}'", 100_000))
    ),
    "contains": Case(lambda n: f"a contains '{run_of(n)}'", runs, f"a contains '{'a' * 500_000}'"),
    "glob": Case(lambda n: f"a glob '*{run_of(n)}?*'", runs, share=0.5),
    "pattern with literals": Case(template("a matches 'w[0-9].*|w{n}x'"), TEXTS, share=0.05),
    "pattern without literals": Case(template("a matches '.*|{n}'"), TEXTS, "a matches '.*[a-m].{500}x'", share=0.25),
    "version": Case(template("a version = '{n}.1.0-rc1'"), array(version)),
    "cidr": Case(template("a in cidr '10.{high}.{low}.0/25'"), array(address)),
    "keywords": Case(template("a has all ('w{n}', 'w{m}')"), TEXTS, "a has any ({})".format(listed("'w{}'"))),
    "phrases": Case(template("a has prefix 'w{n} w1'"), long_text),
    "near in many strings": Case(template("a has 'w{n}' within 1 words of prefix 'e{half}' ignore accents"), TEXTS),
    "near in one string": Case(
        template("a has prefix 'w1' within 1000 words before 'w{n}'"),
        long_text,
        "a has any ({0}) within 0 words of any ({0})".format(listed("'w{}'")),
    ),
    "element": Case(
        template("any a where (not f{n} = 1)"), empty_objects, "any a where (" * 8 + "x = 1" + ")" * 8, share=0.02
    ),
    "element with counts": Case(template("any a where (count(f{n}) < 1)"), empty_objects, share=0.01),
    "element with functions": Case(template("any a where (@ % {m} = 1)"), NUMBERS, share=0.25),
    "element at the size limit": Case(template("any a where (f{n} = 1 and g = 1)"), empty_objects),
    "element at nested paths": Case(
        lambda n: f"any {path(n)} where ({path(119 - n % 120)} = {n} and g not exists)", nested(120, NUMBERS)
    ),
    "at least": Case(template("at least 2 of (a = {n}, a = {m}, a = {half})"), NUMBERS),
    "explicit null": Case(template("f{n} is explicit null"), many_fields(1, None, [None])),
    "is object": Case(template("f{n} is object"), many_fields(1, {}, [{}])),
    "compare": Case(template("f{n} < field(f{m})"), many_fields(1, 2, [0, 3], "x")),
    "compare functions": Case(template("a * {m} = field(a)"), NUMBERS, share=0.03),
    "compare texts": Case(template("f{n} contains field(f{m})"), many_fields("ab", "b", ["a", "c"])),
    "distinct": Case(template("f{n} is distinct from field(f{m})"), many_fields(1, [1], {"x": 1}), share=0.25),
    "geo distance": Case(template("a within {m} km of (0, 0)"), POINTS, share=0.15),
    "geo box": Case(template("a within box (-2, -2, 1.{n}, 2)"), POINTS, share=0.15),
    "any field": Case(template("* = {n}"), many_fields(*range(100))),
    "any field at nested paths": Case(lambda n: f"{path(n)}.* = {n}", nested(120, NUMBERS)),
    "count": Case(template("count(f{n}) = 2"), many_fields(1, [1, 1], None)),
    "many functions of numbers": Case(template("a % {m} = 1"), NUMBERS, share=0.2),
    "many chains of functions": Case(template("abs(a % {m}) < 1"), NUMBERS, share=0.1),
    "many products of an array": Case(
        template("a * (b + {n}) = 1"), lambda *size: NUMBERS(*size) | {"b": 3}, share=0.1
    ),
    "many products of two arrays": Case(
        template("a * (b + {n}) = 1"), lambda rng, share: {"a": rng.sample(range(VALUES), 40), "b": [*range(25)]}
    ),
    "many functions of a text": Case(template("substring(a, {m}) starts with 'w1'"), long_text, share=0.2),
}

SIGNS = {"mod": "%", "add": "+", "subtract": "-", "multiply": "*", "divide": "/"}
UPPER, ABS = "upper({})", "abs({})"

FUNCTIONS = {
    **{name: function(f"({{}} {sign} 7)", number, "% 5 = 1") for name, sign in SIGNS.items()},
    **{name: function(f"{name}({{}})", number, "> 30000") for name in ("abs", "round", "floor", "ceil")},
    **{name: function(f"{name}({{}})", text, "contains '11'") for name in ("lower", "upper", "unaccent", "words")},
    **{name: function(f"{name}({{}}, 'Europe/Berlin')", instant, "> 5", UPPER) for name in CALENDAR_PARTS},
    **{name: function(f"{name}({{}})", instant) for name in ("to_time", "period_start")},
    "time_of_day": function("time_of_day({}, 'Europe/Berlin')", instant, "> '06:15'"),
    **{name: function(f"{name}({{}})", number, inner=ABS) for name in ("from_epoch_seconds", "from_epoch_millis")},
    "age": function("age({}, 'days')", instant, "> 0", UPPER),
    "stem": function("stem({}, 'english')", text, "contains '11'"),
    "substring": function("substring({}, 2)", text, "contains '11'"),
    "length": function("length({})", text, "> 31", UPPER),
    "number_text": function("number_text({})", number, "starts with '1'", ABS),
    "to_number": function("to_number({})", lambda rng: str(number(rng)), "> 30000"),
}

CASES = PREDICATES | FUNCTIONS
