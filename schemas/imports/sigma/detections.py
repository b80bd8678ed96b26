"""Conversion of a Sigma rule's conditions to an expression tree, after pySigma has applied the value modifiers."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from sigma import conditions, types
from sigma.rule import SigmaRule

from tocsin.schemas.expression import (
    FIELDS,
    And,
    Attribute,
    Cidr,
    Compare,
    Contains,
    Derive,
    EndsWith,
    Exists,
    ExplicitNull,
    Expression,
    Glob,
    In,
    IsObject,
    Matches,
    Not,
    NotExists,
    NotIn,
    Or,
    Range,
    Relation,
    StartsWith,
)
from tocsin.schemas.filters.like import literal_glob
from tocsin.schemas.imports.bool_values import as_text, unquote_exactly
from tocsin.schemas.imports.parts import combine, next_depth, unsupported_error
from tocsin.schemas.imports.sigma.modifiers import ANY_FIELD_NAME
from tocsin.schemas.values import distinct_values

_ANY_FIELD: Final = Derive(FIELDS, "")
_ANY_TEXT: Final = types.SpecialChars.WILDCARD_MULTI
_WILDCARDS: Final = {_ANY_TEXT: "*", types.SpecialChars.WILDCARD_SINGLE: "?"}
_BOUNDS: Final = {"GT": "gt", "GTE": "ge", "LT": "lt", "LTE": "le"}
_RELATIONS: Final[dict[tuple[bool, bool], Relation]] = {
    (False, False): "eq",
    (True, False): "starts_with",
    (False, True): "ends_with",
    (True, True): "contains",
}


def convert_detection(rule: SigmaRule) -> Expression:
    """Return the tree, not yet validated, that is true if one of the rule's conditions is.

    Raises
    ------
    ValidationError
        ``import.unsupported`` or ``expression.too_deep``.
    sigma.exceptions.SigmaError
        A condition is invalid.
    """
    expression = _convert(conditions.ConditionOR([one.parsed for one in rule.detection.parsed_condition]), 0)
    if expression is None:
        raise unsupported_error("the pipeline removed every condition; exclude the rule, or change the pipeline", "")
    return expression


def equals_text(attribute: Attribute, text: str) -> Expression:
    """Return the test for a text in any case, and for the number or boolean that it spells."""
    return _join(Or, list(_equal(attribute, text, True)))


def _convert(node: Any, depth: int) -> Expression | None:
    """Convert a node of a condition. None stands for a part that a pipeline has removed."""
    if isinstance(node, conditions.ConditionFieldEqualsValueExpression):
        return _join(Or, list(_tests(node.field, node.value)))
    if isinstance(node, conditions.ConditionValueExpression):
        return _join(Or, list(_keyword_tests(node.value)))
    depth = next_depth(depth, "")
    args = [arg for child in getattr(node, "args", ()) if (arg := _convert(child, depth)) is not None]
    if not args:
        return None
    if isinstance(node, conditions.ConditionNOT):
        return Not(args[0])
    return _join(And if isinstance(node, conditions.ConditionAND) else Or, args)


def _join(connective: type[And | Or], args: list[Expression]) -> Expression:
    """Flatten a connective. In an OR, the lists of values or of networks of one attribute become one list."""
    flat = [inner for arg in args for inner in (arg.args if isinstance(arg, connective) else (arg,))]
    groups: dict[object, list[Any]] = {}
    for place, arg in enumerate(flat):
        key = (type(arg), arg.attribute) if connective is Or and isinstance(arg, In | Cidr) else place
        groups.setdefault(key, []).append(arg)
    return combine(connective, list(map(_merge_lists, groups.values())))


def _merge_lists(group: list[Any]) -> Expression:
    first: Expression = group[0]
    if isinstance(first, In):
        return In(first.attribute, distinct_values(value for leaf in group for value in leaf.values))
    if isinstance(first, Cidr):
        return Cidr(first.attribute, tuple(dict.fromkeys(network for leaf in group for network in leaf.networks)))
    return first


def _keyword_tests(value: types.SigmaType) -> Iterator[Expression]:
    """Yield the alternatives for a value without a field, which may be anywhere in any field."""
    if isinstance(value, types.SigmaExpansion):
        for one in value.values:
            yield from _keyword_tests(one)
    elif isinstance(value, types.SigmaString):
        yield from _text_tests(_ANY_FIELD, [_ANY_TEXT, *value.s, _ANY_TEXT], _ignores_case(value))
        if not value.contains_special():
            yield from (In(_ANY_FIELD, (number,)) for number in unquote_exactly(str(value)))
    elif type(value) is types.SigmaNumber:
        yield from _keyword_tests(types.SigmaString(str(value)))
    elif isinstance(value, types.SigmaRegularExpression | types.SigmaCIDRExpression):
        yield from _value_tests(_ANY_FIELD, value)
    else:
        raise unsupported_error("a keyword must be a text, a number, a regular expression or a network", "")


def _tests(field: str, value: types.SigmaType) -> Iterator[Expression]:
    """Yield the alternatives for a field and a value."""
    match value:
        case types.SigmaExpansion():
            for one in value.values:
                yield from _tests(field, one)
        case types.SigmaNull():
            yield And((NotExists(field), NotExists(Derive(FIELDS, field))))
        case types.SigmaExists():
            present = Or((Exists(field), ExplicitNull(field), IsObject(field)))
            yield present if value.exists else Not(present)
        case types.SigmaFieldReference():
            relation = _RELATIONS[value.starts_with, value.ends_with]
            yield Compare(Derive("lower", field), relation, Derive("lower", value.field))
            if relation == "eq":  # for numbers and booleans
                yield Compare(field, relation, value.field)
        case _:
            yield from _value_tests(_ANY_FIELD if field == ANY_FIELD_NAME else field, value)


def _value_tests(attribute: Attribute, value: types.SigmaType) -> Iterator[Expression]:
    match value:
        case types.SigmaString():
            yield from _text_tests(attribute, value.s, _ignores_case(value))
        case types.SigmaBool():
            yield from _equal(attribute, as_text(value.boolean), True)
        case types.SigmaTimestampPart():
            yield In(_numbers_of(attribute, value), (value.number,))
        case types.SigmaNumber():
            yield In(attribute, (value.number, as_text(value.number)))
        case types.SigmaCompareExpression() if value.op.name in _BOUNDS:
            bounds: Any = {_BOUNDS[value.op.name]: value.number.number}
            yield Range(_numbers_of(attribute, value.number), **bounds)
        case types.SigmaCompareExpression():
            yield NotIn(_numbers_of(attribute, value.number), (value.number.number,))
        case types.SigmaCIDRExpression():
            yield Cidr(attribute, (str(value.network),))
        case types.SigmaRegularExpression():
            _check_placeholders(value.regexp.s)
            flags = "".join(sorted(value.sigma_to_re_flag[flag] for flag in value.flags))
            yield Matches(attribute, f"(?s:.*)(?{flags}:{value.regexp})(?s:.*)")
        case _:
            raise unsupported_error("the pipeline inserts a query of another system; use another pipeline", "")


def _numbers_of(attribute: Attribute, number: types.SigmaNumber) -> Attribute:
    """Return the numbers that a field is compared by: a part of its times, or its values."""
    if isinstance(number, types.SigmaTimestampPart):
        return Derive(number.timestamp_part.name.lower(), attribute, ("UTC",))
    return Derive("to_number", attribute)


def _text_tests(attribute: Attribute, parts: list[Any], ignore_case: bool) -> Iterator[Expression]:
    """Yield the cheapest alternatives for a text with wildcards."""
    _check_placeholders(parts)
    literals = [place for place, part in enumerate(parts) if part not in (_ANY_TEXT, "")]
    inner = parts[literals[0] : literals[-1] + 1] if literals else []
    is_open_start, is_open_end = parts[:1] == [_ANY_TEXT], parts[-1:] == [_ANY_TEXT]
    if not inner and is_open_start:
        yield Exists(attribute)
    elif not all(isinstance(part, str) for part in inner):
        pattern = "".join(_WILDCARDS.get(part) or literal_glob(part) for part in inner)
        yield Glob(attribute, "*" * is_open_start + pattern + "*" * is_open_end, ignore_case)
    elif is_open_start or is_open_end:
        kind = Contains if is_open_start and is_open_end else EndsWith if is_open_start else StartsWith
        yield kind(attribute, "".join(inner), ignore_case)
    else:
        yield from _equal(attribute, "".join(inner), ignore_case)


def _equal(attribute: Attribute, text: str, ignore_case: bool) -> Iterator[Expression]:
    if ignore_case and text.lower() != text.upper():
        yield In(Derive("lower", attribute), (text.lower(),))
    else:
        yield In(attribute, (text,))
    yield from (In(attribute, (value,)) for value in unquote_exactly(text.lower() if ignore_case else text))


def _ignores_case(value: types.SigmaString) -> bool:
    return not isinstance(value, types.SigmaCasedString)


def _check_placeholders(parts: list[Any]) -> None:
    for part in parts:
        if isinstance(part, types.Placeholder):
            raise unsupported_error(
                f"the placeholder %{part.name:.60}% has no values; pass a pipeline with value_placeholders", ""
            )
