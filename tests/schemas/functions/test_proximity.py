"""The index of a text's words finds the occurrences that a scan finds."""

import random

from tocsin.schemas.expression import Near
from tocsin.schemas.functions.proximity import smallest_gap


def scan(keyword, words, prefix):
    size = len(keyword.split())
    windows = {start: " ".join(words[start : start + size]) for start in range(len(words) - size + 1)}
    return [(at, at + size) for at, text in windows.items() if text == keyword or (prefix and text.startswith(keyword))]


def test_the_smallest_gap_is_that_of_a_scan():
    draw = random.Random(1)
    for _ in range(1000):
        words, *sides = (draw.choices(["a", "ab", "b", "ba"], k=draw.randint(1, most)) for most in (12, 3, 2))
        first, second = map(" ".join, sides)
        prefixes = {"first_prefix": draw.random() < 0.5, "second_prefix": draw.random() < 0.5}
        earlier, later = scan(first, words, prefixes["first_prefix"]), scan(second, words, prefixes["second_prefix"])
        expected = min((start - end for _, end in earlier for start, _ in later if start >= end), default=None)
        assert smallest_gap(Near("t", (first,), (second,), 1, ordered=True, **prefixes), " ".join(words)) == expected
