"""The public conversions between the two forms of a filter: its text, and its tree in JSON."""

from collections.abc import Mapping
from string.templatelib import Template
from typing import Any

from tocsin.schemas.codecs.json_syntax import parse
from tocsin.schemas.codecs.wire_expression import encode_expression, expression_of
from tocsin.schemas.codecs.wire_subscription import SubscriptionFields, max_json_depth, to_subscription
from tocsin.schemas.expression import Expression
from tocsin.schemas.filters import printer
from tocsin.schemas.filters.binding import bind_template, require_whole_characters
from tocsin.schemas.limits import DEFAULT_LIMITS, Limits
from tocsin.schemas.records import Mode


def parse_filter(filter: str | Template, *, mode: Mode = "all", limits: Limits = DEFAULT_LIMITS) -> dict[str, Any]:
    """Return the tree of a filter in its JSON form, which the field ``expression`` and `format_filter` take.

    This reads what is written, even if it is a likely mistake. `check` finds those.

    Parameters
    ----------
    filter
        The filter as text or as a template string.
    mode
        The subscription's match mode, which decides where weights may stand.
    limits
        The size limits to enforce.

    Raises
    ------
    ValidationError
        The filter is invalid. The error's ``position`` has the line and the column.

    Examples
    --------
    >>> parse_filter("amount > 5")
    {'op': 'range', 'attribute': 'amount', 'gt': 5}
    """
    text = bind_template(filter) if isinstance(filter, Template) else filter
    if not isinstance(text, str):
        raise TypeError(f"a filter must be a str or a template string, not {type(text).__name__}")
    require_whole_characters(text)
    if not isinstance(limits, Limits):
        raise TypeError(f"limits must be a tocsin.Limits, not {type(limits).__name__}")
    members = SubscriptionFields(filter=text, mode=mode, threshold=1.0 if mode == "threshold" else None)
    tree = to_subscription("", members, None, limits).expression
    found: dict[str, Any] = parse(encode_expression(tree), "subscription", max_json_depth(limits))
    return found


def format_filter(expression: Expression | Mapping[str, Any]) -> str:
    """Return a tree as a one-line filter that parses to the same tree.

    A float is written with a decimal point or an exponent, and an integer without. Parentheses appear only where they
    are needed. An ``and`` or ``or`` of one argument becomes ``all(…)`` or ``any(…)``, and one without arguments becomes
    ``true`` or ``false``.

    Parameters
    ----------
    expression
        A tree in its JSON form, or as an importer returns it. It can be 2,000 levels deep.

    Raises
    ------
    ValidationError
        The tree is invalid. The error's ``path`` names the node.

    Examples
    --------
    >>> format_filter({"op": "range", "attribute": "amount", "gt": 5})
    'amount > 5'
    """
    if isinstance(expression, Mapping):
        try:
            expression = expression_of(dict(expression), "$.expression")
        except UnicodeEncodeError as error:
            require_whole_characters(error.object)
            raise
    elif not isinstance(expression, Expression):
        raise TypeError(f"a tree must be a mapping, not {type(expression).__name__}; decode JSON text with json.loads")
    return printer.format_filter(expression)
