"""An example of every predicate and function, with a match and a miss."""

from tocsin.schemas import expression as nodes

NOW = 1_777_622_400_000_000
"""2026-05-01T08:00:00Z."""

INSTANT, OTHER_INSTANT = "2026-05-01T07:30:15Z", "2025-02-04T01:02:03Z"

# An example is a filter, an event that satisfies it, and an event that does not.
PREDICATE_EXAMPLES = {
    nodes.In: ("x in (1, 2)", {"x": 2}, {"x": 3}),
    nodes.NotIn: ("x not in (1, 2)", {"x": 3}, {"x": 2}),
    nodes.Range: ("1 < x < 3", {"x": 2}, {"x": 3}),
    nodes.Exists: ("x exists", {"x": 0}, {"x": None}),
    nodes.NotExists: ("x not exists", {"x": []}, {"x": 0}),
    nodes.ContainsAll: ("x contains all (1, 2)", {"x": [1, 2]}, {"x": 1}),
    nodes.Within: ("x within (1, 2)", {"x": 1}, {"x": [1, 3]}),
    nodes.EqualsSet: ("x equals (1, 2)", {"x": [2, 1]}, {"x": [1, 2, 3]}),
    nodes.Matches: ("x matches 'a+b'", {"x": "aab"}, {"x": "b"}),
    nodes.StartsWith: ("x starts with 'ab'", {"x": "abc"}, {"x": "cab"}),
    nodes.EndsWith: ("x ends with 'AB' ignore case", {"x": "cab"}, {"x": "abc"}),
    nodes.StartsWithAny: (f"x starts with any {tuple('abcdefghijklmnopq')}", {"x": "cz"}, {"x": "zc"}),
    nodes.EndsWithAny: (f"x ends with any {tuple('ABCDEFGHIJKLMNOPQ')} ignore case", {"x": "zc"}, {"x": "cz"}),
    nodes.Contains: ("x contains 'ab'", {"x": "cabc"}, {"x": "acb"}),
    nodes.Glob: ("x glob 'a?c*'", {"x": "abcd"}, {"x": "acd"}),
    nodes.Version: ("x version >= '1.10'", {"x": "1.11"}, {"x": "1.9"}),
    nodes.Cidr: ("x in cidr '10.0.0.0/8'", {"x": "10.1.2.3"}, {"x": "11.1.2.3"}),
    nodes.Keywords: ("x has 'red fox'", {"x": "a red fox"}, {"x": "a fox, red"}),
    nodes.Element: ("any x where (u = 1 and v = 2)", {"x": [{"u": 1, "v": 2}, {}]}, {"x": [{"u": 1}, {"v": 2}]}),
    nodes.AtLeast: (
        "at least 3 of (x = 1, x = 2, x = 3, x = 4, x = 5, x = 6, x = 7 and y = 8)",
        {"x": [1, 3, 5]},
        {"x": [1, 3]},
    ),
    nodes.ExplicitNull: ("x is explicit null", {"x": None}, {}),
    nodes.IsObject: ("x is object", {"x": {}}, {"x": []}),
    nodes.Compare: ("x < field(y)", {"x": 1, "y": 2}, {"x": 2, "y": 2}),
    nodes.Distinct: ("x is distinct from field(y)", {"x": [1, 2], "y": [2, 1]}, {"x": [1, 2], "y": [1, 2]}),
    nodes.Near: ("x has 'red' within 1 words of 'fox'", {"x": "red old fox"}, {"x": "red and old fox"}),
    nodes.GeoDistance: ("point(x, y) within 1 km of (1, 2)", {"x": 1, "y": 2}, {"x": 2, "y": 1}),
    nodes.GeoBox: ("x within box (0, 1, 2, 3)", {"x": [2, 1]}, {"x": [1, 3]}),
}

# A filter, and the values of x that do and do not satisfy it.
FUNCTION_EXAMPLES = {
    "mod": ("x % 3 = 1", 7, 8),
    "add": ("x + 1 = 3", 2, 3),
    "subtract": ("x - 1 = 3", 4, 3),
    "multiply": ("x * 2 = 3", 1.5, 3),
    "divide": ("x / 2 = 3", 6, 3),
    "abs": ("abs(x) = 3", -3, 4),
    "round": ("round(x) = 3", 2.5, 2.4),
    "floor": ("floor(x) = 3", 3.9, 2.9),
    "ceil": ("ceil(x) = 3", 2.1, 3.1),
    "lower": ("lower(x) = 'é'", "É", "e"),
    "upper": ("upper(x) = 'É'", "é", "E"),
    "substring": ("substring(x, 2, 1) = 'b'", "abc", "bca"),
    "length": ("length(x) = 2", "éé", "é"),
    "unaccent": ("unaccent(x) = 'e'", "é", "a"),
    "words": ("words(x) = 'fox'", "a Fox", "foxes"),
    "stem": ("stem(x, 'english') = 'fox'", "two Foxes", "foxy"),
    **{
        part: (f"{part}(x) = {value}", INSTANT, OTHER_INSTANT)
        for part, value in [
            *(("year", 2026), ("month", 5), ("day", 1), ("weekday", 5), ("week", 18)),
            *(("hour", 7), ("minute", 30), ("second", 15)),
        ]
    },
    "time_of_day": ("time_of_day(x, '+01:00') between '08:15' and '08:45'", INSTANT, OTHER_INSTANT),
    "to_time": ("to_time(x) > time '2026-01-01'", "2026-05-01 10:00", "2025-05-01 10:00"),
    "period_start": ("period_start(x) > time '2026-01-01'", "2026-05", "2025"),
    "age": ("age(x, 'hours') < 1", INSTANT, OTHER_INSTANT),
    "from_epoch_seconds": ("from_epoch_seconds(x) > time '2026-01-01'", NOW // 10**6, 0),
    "from_epoch_millis": ("from_epoch_millis(x) > time '2026-01-01'", NOW // 10**3, NOW // 10**6),
    "to_number": ("to_number(x) = 3", "3.0", "three"),
    "number_text": ("number_text(x) starts with '5'", 503, 200),
    "count": ("count(x) = 2", [1, 1], [1]),
    "fields": ("x.* = 1", {"u": {"v": 1}}, 1),
}
