"""`tocsin.parse_filter` and `tocsin.format_filter` convert between filter text and the tree in JSON."""

import json

import pytest
from hypothesis import given

from tests.support import strategies
from tocsin import Limits, Matcher, ValidationError, format_filter, parse_filter
from tocsin.schemas.codecs.wire_expression import encode_expression

pytestmark = pytest.mark.core

TEXT = "type = 'invoice.paid' and data.amount > 5"
TREE = {
    "op": "and",
    "args": [
        {"op": "in", "attribute": "type", "values": ["invoice.paid"]},
        {"op": "range", "attribute": "data.amount", "gt": 5},
    ],
}


def test_the_tree_is_plain_json_that_a_subscription_takes():
    assert parse_filter(TEXT) == TREE
    assert format_filter(TREE) == TEXT
    matcher = Matcher()
    matcher.add_many({"s": {"expression": parse_filter(TEXT)}})
    assert matcher.get("s").filter == TEXT


@given(strategies.rich_expressions())
def test_a_tree_and_its_text_survive_both_ways(expression):
    tree = json.loads(encode_expression(expression))
    text = format_filter(tree)
    parsed = parse_filter(text)
    assert json.dumps(parsed) == json.dumps(tree)  # as JSON, because Python has 1 == True
    assert format_filter(parsed) == text


def test_the_deepest_filter_survives_both_ways():
    text = "not " * 1999 + "a exists"
    assert format_filter(parse_filter(text, limits=Limits(depth=2000))) == text


@pytest.mark.parametrize("mode", ["relaxed", "threshold"])
def test_the_mode_decides_where_a_weight_may_stand(mode):
    assert parse_filter("(a > 1 and b > 2)^2", mode=mode)["args"][0]["weight"] == 2


@pytest.mark.parametrize(
    ("tree", "code", "path"),
    [
        ({"op": "and", "args": [{"op": "inn", "attribute": "a"}]}, "operator.unknown", "$.expression.args[0]"),
        ({"op": "in", "attribute": "a", "values": []}, "value.empty_list", "$.expression.values"),
        ({"op": "range", "attribute": "a", "gt": float("nan")}, "value.not_finite", "$.expression.gt"),
        ({"op": "exists", "attribute": "\ud800"}, "subscription.utf8", ""),
        ({"op": "exists", "attribute": 5}, "subscription.type", "$.expression.attribute"),
    ],
)
def test_an_invalid_tree_is_rejected_at_its_node(tree, code, path):
    with pytest.raises(ValidationError) as raised:
        format_filter(tree)
    assert raised.value.code == code
    assert raised.value.path.startswith(path)


def test_an_invalid_text_is_rejected_at_its_position():
    with pytest.raises(ValidationError) as raised:
        parse_filter("a = 1 and\n  b = = 2")
    assert raised.value.position == (2, 7)
    with pytest.raises(ValidationError, match=r"limits\.leaves"):
        parse_filter("a = 1 or b = 2", limits=Limits(leaves=1))
    with pytest.raises(ValidationError, match="surrogate"):
        parse_filter("a = '\ud800'")


def test_each_function_names_the_form_that_it_takes():
    with pytest.raises(TypeError, match=r"json\.loads"):
        format_filter(json.dumps(TREE))
    with pytest.raises(TypeError, match="must be a str"):
        parse_filter(TREE)
