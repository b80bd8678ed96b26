"""Hiding the values of long lists from the parser changes neither a tree nor an error."""

from unittest import mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.filters import long_lists
from tocsin.schemas.filters.long_lists import LongLists
from tocsin.schemas.filters.parser import parse_filter

VALUES = ["7", "-1.5e3", "TRUE", "'x'", "'it''s,\n1'", "7^2", "'x' ^ -0.5", "'10.0.0.0/8'"]
MISTAKES = ["1e999", "", "b", "7x", "'", "7^", "'x'^1e30", "''", "1 km", "/*"]
PLACES = ["a in (#)", "a not in (#)", "a has any (#)^2", "a in cidr (#)", "abs(a, #) > 1", "any(a = #)", '"#" = 1']
PLACES += ["at least 25 of (#)"]
PLACES += ["point(a, b) within box(#)", "a has 'x' within 2 words of (#)", "any a where (@ in (#))", "a = 1 -- #"]


def outcome(text, long_text):
    with mock.patch.object(long_lists, "_LONG_TEXT", long_text):
        try:
            return repr(parse_filter(text))
        except ValidationError as error:
            return error.code, error.message, error.path


@pytest.mark.parametrize("place", [*PLACES, "b between 2 and 1 or a in (#)"])
@pytest.mark.parametrize("value", VALUES)
def test_a_list_of_one_kind_reads_the_same_in_every_place(place, value):
    text = place.replace("#", ", ".join([value] * 30))
    assert outcome(text, 0) == outcome(text, len(text))


@given(
    st.sampled_from(PLACES),
    st.lists(st.sampled_from(VALUES), min_size=1, max_size=3),
    st.sampled_from([",", " ,\n ", "/* ,'*/,", ", -- 1, 2\n"]),
    st.sampled_from([*VALUES, *MISTAKES]),
    st.integers(0, 59),
)
def test_a_mixed_list_reads_the_same_with_any_value_in_it(place, cycle, separator, odd, at):
    values = (cycle * 60)[:60]
    values[at] = odd
    text = place.replace("#", separator.join(values))
    assert outcome(text, 0) == outcome(text, len(text))


@pytest.mark.parametrize("cycle", ["7,", "'',", "'',7,", "7^1,'',", "7,''^1,", "''^1,'',", "7,/**/", "true,\n"])
def test_the_parser_sees_only_a_few_values_of_a_long_list(cycle):
    text = f"a in ({cycle * 6_000}7)"
    rest = LongLists(text).rest
    assert (len(rest), rest.count("\n")) == (len(text), text.count("\n"))
    assert rest.count(",") < 20


def test_an_error_of_the_whole_subscription_is_located_in_a_hidden_value():
    values = "7^1,\\n" * 3_000
    with pytest.raises(ValidationError) as raised:
        decode_subscription(
            "s", b'{"mode":"threshold","threshold":1,"filter":"a in (%b 8^-1,%b7)"}' % ((values.encode(),) * 2)
        )
    assert (raised.value.code, raised.value.path) == ("threshold.weights", "$.filter, line 3001, column 4")
