"""The values from which the tests draw subscriptions and events.

The vocabularies are small, so that matches are frequent. They contain values that are easily confused: equal integers
and floats, strings that look like numbers, booleans beside 0 and 1, neighbours above 2**53, the int64 limits and -0.0.
The strings are versions, addresses, times, words and texts that differ only in case, so that one value is relevant to
many leaves.
"""

import math

from tocsin.schemas.expression import Derive
from tocsin.schemas.values import INT64_MAX, INT64_MIN, Number

NUMBERS: tuple[Number, ...] = (
    *(0, -0.0, 1, 1.0, -1, 2, 3, 3.5, 35, 35.0, 0.1, -1.5, 5e-324, 1e308, -1e308),
    *(2**53 - 1, 2**53, float(2**53), 2**53 + 1, 2**53 + 2, -(2**53) - 1),
    *(INT64_MAX, INT64_MAX - 1, float(2**63), INT64_MIN, INT64_MIN + 1, -float(2**63)),
)
STRINGS = ("", "a", "b", "ab", "A", "1", "1.0", '"1"', "true", "null", "é", "\uffff", "\U0001f600", "a\u0000", "x'y\"z")
NOT_FINITE = (math.nan, math.inf, -math.inf)
WEIGHTS = (0.0, 1.0, -1.0, 0.5, 2.0, 0.1, 0.7, -3.25, 2.0**-21, 3 * 2.0**-21, 1000.0)
TIMES = (0, 1, 999_999, 1_000_000, 1_700_000_000_000_000, 1_700_000_000_123_456, -1)

RICH_ATTRIBUTES = ("a", "b", "geo.lat")
VERSIONS = ("1", "1.0", "1.2", "v1.2.0", "1.10", "1.2-rc.1", "1.2-M2", "1.2-M10")
ADDRESSES = (
    *("10.0.0.1", "10.1.2.3", "11.0.0.0", "::ffff:10.0.0.1", "::1", "2001:db8::1", "fe80::1%e"),
    *("10.0.0.1:443", "10.1.2.3:65536", "[2001:db8::1]:443", "[::ffff:10.0.0.1]"),
)
NETWORKS = ("10.0.0.0/8", "10.0.0.1", "0.0.0.0/0", "10.1.0.0/16", "::/0", "2001:db8::/32", "::ffff:10.0.0.0/104")
INSTANTS = (
    *("2026-05-01T08:00:00Z", "2026-05-01T10:00:00+02:00", "2026-05-01", "2026-04-30T23:59:60Z"),
    *("2026-12-31T23:59:59.999999999Z", "1969-12-31"),
)
ZONES = ("UTC", "Asia/Tokyo", "America/St_Johns", "-09:00", "Nowhere")
TEXTS = (
    *(
        "",
        "a",
        "A",
        "b",
        "ab",
        "aB",
        "Straße",
        "STRASSE",
        "spark",
        "Spark kafka",
        "kafka, spark!",
        "a-b 1.2",
        "e\u0301",
    ),
    *("a\n", "\U0001f600", "\U0010ffff", "\uffffa", "1", "true", "ba", "abab"),
)
PIECES = ("a", "A", "b", "ab", "1", "1.", "10.", "s", "S", "ß", "ss", "spark", "kafka", "2026-", "\U0010ffff", "Z", "-")
AFFIXES = (*PIECES, *ADDRESSES, *VERSIONS, "ba", "abab", "aB", "ße", "SE", "\U0001f600")
"""Enough prefixes and suffixes, some inside others, that the default engine unites a list of them."""
PATTERNS = (
    *("", ".*", "a.*", ".*1", "[ab]+", "(?i)spark", r"1\.\d+", "spark|kafka.*", "(?s).*\n", r"\pL+", "a?b?", r"10\..*"),
    *("(ab)*", "[^a].*", r"v?1\.2.*", ".*rc.*|.*M.*"),
)
GLOBS = (
    "*",
    "",
    "a*",
    "*1*",
    "?",
    "??",
    "[ab]*",
    "[!a]*",
    "*A",
    "1.?*",
    "*ß*",
    "*SS*",
    "[A-C]*",
    r"\**",
    "*[]-]*",
    "s*k*",
)
WORDS = ("spark", "Spark", "KAFKA", "a", "b", "1.2", "straße", "STRASSE", "\u00e9", "8080")
WORDS += ("sparks", "l'\u00e9", "Kafka's", "A+", ".b", "b:a", "KAFK\u0130", "a\uc744", "개발", "개발자를")
WORDS += ("#Spark", "@a", "#a-b")
SMALL_NUMBERS = (-1, 0, 1, 1.0, 2, 2.5, 3, 4, 8, 2026)
RICH_NUMBERS = (*SMALL_NUMBERS, -7, -0.0, 0.1, 2**53 + 1, 2**63 - 1, -(2**63), 1e308, 5e-324)
RICH_WEIGHTS = (0.0, 1.0, 1.0, 0.5, 2.0, 0.1, 3.0, 2.0**-22, 3 * 2.0**-21)
OFTEN_DERIVED = tuple(
    Derive(function, of, args)
    for of in ("a", "b", Derive("lower", "a"))
    for function, args in (
        *(("lower", ()), ("upper", ()), ("length", ()), ("substring", (1, 1)), ("substring", (2,)), ("year", ())),
        *(("mod", (2,)), ("add", (1,))) * (of in ("a", "b")),
    )
)
"""Derived attributes whose results occur in the vocabularies, so that leaves over them sometimes match."""
