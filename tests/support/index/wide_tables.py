"""A random table with every kind of nesting, and filters that each read a small part of it in another way."""

import pyarrow as pa

FILTERS = (
    "a = 1",
    "a != 1",
    "s.x = 1 or d.x = 2",
    "s.inner.y > 0",
    "m.inner.z = 1",
    "s.x not exists and s not exists",
    "s is object",
    "s.inner is object",
    "s.deep is object",
    "d is object",
    "s.x is explicit null",
    "s.inner is explicit null",
    "count(l) > 1",
    "count(s.inner) = 1",
    "count(d) = 1",
    "count(m) = 2",
    "any m where (x = 1 and z = 1)",
    "l.x = 1 and l.y = 2",
    "any l where (x = 1 and y = 2)",
    "any l where (absent not exists)",
    "any l where (any parts where (x = 1 and y != 1))",
    "any l where (* = 2)",
    "any l where (x is distinct from field(y))",
    "any l where (count(parts) = 2)",
    "any d where (x = 1 and y = 1)",
    "any numbers where (@ > 1)",
    "* = 7",
    "s.* = 2",
    "d.* = 2",
    "a = 1 and * = 7",
    "a = 1 and s.* > field(b)",
    "a = 1 and s.* has 'red' within 1 words of 'fox'",
    "at least 2 of (a = 1 and s.* = 2, b = 1, d.x = 1)",
    "at least 1 of (a = 1 and * has 'fox', b = 1 and s.inner is object)",
    "s.inner is distinct from field(before)",
    "a + b > 2",
    "a < field(s.y)",
    "lower(s.text) has 'fox'",
    "place within 200 km of (1, 1)",
    "point(place.lat, place.lon) within 200 km of (1, 1)",
    "map.k1 = 1",
    "map is null",
    "any map where (k1 = 1)",
    "maps.k1 = 1",
    "count(maps) = 2",
    "any tagged where (tags.k1 = 1)",
    "tagged.tags is not null",
    "s is null",
    "s.inner is not null",
    "s.deep is null or d is null",
    "l is null",
    "any l where (parts is null)",
)

POLICIES = (
    {"scope": "s.x = 1"},
    {"alert": {"per": ["s.x", "d.y"], "cooldown": "1h"}},
    {"alert": {"distinct": "b", "count": 2, "within": "1h"}},
    {"alert": {"changed": "s.inner.y"}},
    {"alert": {"sum": "to_number(b)", "over": 3, "within": "1h"}},
    {"alert": {"on_change": True, "until": "s.y = 2", "resolved": True}},
    {"alert": {"on_change": True, "until": "a = 2 and s.* = 2", "resolved": True}},
    {"alert": {"on_change": True, "per": ["b"], "resolved": True}, "scope": "d.x != 1"},
)
"""Further fields of a subscription that read attributes."""


def draw_table(rng, rows):
    """Return an Arrow table. Its rows have nulls at all depths, and their own weights and limits."""

    def maybe(value):
        return value if rng.random() < 0.85 else None

    def numbers(*names):
        return {name: maybe(rng.randrange(3)) for name in names}

    def several(draw):
        return maybe([maybe(draw()) for _ in range(rng.randrange(4))])

    def row():
        nested = {"inner": maybe(numbers("y")), "text": maybe(rng.choice(("red Fox", "red", "a fox")))}
        return numbers("a", "b", "d.x", "d.y", "m.inner.z", "m.x", "m.y") | {
            "s": maybe(numbers("x", "y", "deep.x") | nested),
            "m": maybe(numbers("y", "z")),
            "before": maybe(numbers("y")),
            "l": several(lambda: numbers("x", "y") | {"parts": several(lambda: numbers("x", "y"))}),
            "numbers": several(lambda: rng.randrange(3)),
            "place": maybe(numbers("lat", "lon", "height")),
            "rare": rng.choice((7, 8)),
            "$top": rng.choice((1, 2, 9)),
            "$weights": maybe({"a": 0.5, "s": {"x": 2.0}, "rare": {"7": 3.0}}),
        }

    def entries():
        return [("k1", rng.randrange(2)), ("k2", 1)]

    table, kind = pa.Table.from_pylist([row() for _ in range(rows)]), pa.map_(pa.string(), pa.int64())
    tagged = pa.list_(pa.struct({"tags": kind, "x": pa.int64()}))
    for name, own, draw in (
        ("map", kind, lambda: maybe(entries() * rng.randrange(2))),
        ("maps", pa.list_(kind), lambda: several(entries)),
        ("tagged", tagged, lambda: several(lambda: {"tags": maybe(entries()), "x": 1})),
    ):
        table = table.append_column(name, pa.array([draw() for _ in range(rows)], own))
    return table
