"""The cached fast path returns the same trees as the full parser, or defers to it."""

from __future__ import annotations

import time

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tocsin.schemas.errors import ValidationError
from tocsin.schemas.filters.cached_parser import try_parse_cached
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.functions.texts import set_analyser

PREDICATES = (
    "a = 'x'", "a = 'it''s and ( or'", "b between 1 and 3", "b BETWEEN 1 AND 3", "c in ('y', 'z')", "not c in ('y')",
    "c not in ('y', 'and')", "d exists", "(a) = 'x'", "(b + 1) * 2 > 3", "all(d exists, b = 1)", "true", "a = 'x' ^0.5",
    "e has any ('p', 'q')", "\"and\" = 1", "length(a) > 3", "1 < b <= 4", "b", "a = 'x", "not (b = 1)", "-- or\nb = 1",
    "between = 1", "a mod 2 = 1", "a = ';'", "d exists;",
)  # fmt: skip
TEXTS = st.recursive(
    st.sampled_from(PREDICATES),
    lambda inner: st.one_of(
        inner.map("({})".format),
        st.tuples(st.sampled_from(["not ", "NOT\n", "not"]), inner).map("".join),
        st.tuples(inner, st.sampled_from([" and ", " or ", " AND\n", ")or(", " ", "; and "]), inner).map("".join),
    ),
    max_leaves=6,
)


@settings(max_examples=400, deadline=None)
@given(TEXTS)
def test_the_fast_path_agrees_with_the_parser(text: str) -> None:
    quick = try_parse_cached(text)
    if quick is not None:
        assert quick == parse_filter(text)


PIECES = (
    "a", "b", "a.b", "and", "or", "AND", "not", "between", "in", "exists", "true", "time", "is null", "mod",
    "1", "1.", ".5", "1e5", "1e", "0x", "-", "'x'", "'", "=", "!=", "<", "^", "(", ")", ",", ".", "&&", "|", "_", "é",
    " ", " ", "\n", " a = 1", " b = 'x'", " and ", " or ", "a=1", "c in ('y')", "²", "\x1c", "\u200b",
)  # fmt: skip


@settings(max_examples=1500, deadline=None)
@given(st.lists(st.sampled_from(PIECES), max_size=4), st.sampled_from(["", " "]), st.lists(st.sampled_from(PIECES)))
def test_the_fast_path_agrees_with_the_parser_on_tokens_without_spaces(
    before: list[str], blank: str, after: list[str]
) -> None:
    text = f"a = {''.join(before)}and{blank}b = 2{''.join(after)}"
    quick = try_parse_cached(text)
    if quick is not None:
        assert quick == parse_filter(text)


@pytest.mark.parametrize("text", ["a = 1.and b = 2", "a = 1 or.5 < b", "a = 1 and.b = 2", "a = 1.5.or b = 2"])
def test_a_keyword_next_to_a_dot_is_not_a_connective(text: str) -> None:
    assert try_parse_cached(text) is None
    with pytest.raises(ValidationError):
        parse_filter(text)


@pytest.mark.parametrize(
    "text", ["a = 'x'and b = 2", "(a=1)and(b=2)", "a = 'x'or(b = 2)and a.b=1", "a < 1.5 and a = 1. or a = .5"]
)
def test_a_keyword_next_to_a_quote_or_parenthesis_is_a_connective(text: str) -> None:
    assert try_parse_cached(text) == parse_filter(text) is not None


def test_the_fast_path_gives_up_in_linear_time() -> None:
    started = time.process_time()
    assert try_parse_cached("a in ((" + "1 " * 100_000) is None
    assert time.process_time() - started < 5.0  # a quadratic scan for the end of the list takes over a minute


@pytest.mark.parametrize(
    "text",
    [
        "a = 'x' and (b between 1 and 3 or c in ('y', 'z'))",
        "(a = 'x')",
        "a = 1 OR d exists",
        "not a = 1 and NOT(b = 2 or not c not in (1)) or d exists",
    ],
)
def test_plain_predicates_and_connectives_take_the_fast_path(text: str) -> None:
    assert try_parse_cached(text) == parse_filter(text) is not None


@pytest.mark.parametrize(
    "text",
    [
        "",
        "(",
        "a = 'x' and",
        "a = 'x')",
        "not",
        "a = 1 and not",
        "(not) a = 1",
        "a = 1 not b = 1",
        "not not b = 1",
        "a = 'x' b = 1",
        "(a = 'x'",
        "a = 1 -- or b = 1",
    ],
)
def test_other_texts_fall_back_to_the_parser(text: str) -> None:
    assert try_parse_cached(text) is None


def test_an_invalid_filter_is_still_rejected() -> None:
    with pytest.raises(ValidationError):
        parse_filter("a = 'x' and and")
    assert try_parse_cached("a = 'x' and and") is None


def test_the_cache_follows_the_current_analyser() -> None:
    text = "text has 'c++' and a = 1"
    try:
        set_analyser("whole")
        assert try_parse_cached(text) == parse_filter(text)
    finally:
        set_analyser("words")
    assert try_parse_cached(text) is None  # not a word
