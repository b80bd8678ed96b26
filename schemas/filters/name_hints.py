"""Syntax error hints for words that stand where a name or a value is expected, and are neither.

See `tocsin.schemas.filters.hints` for the contract of a hint.
"""

import re

from tocsin.schemas.filters.error_context import ErrorContext, quote_for_message
from tocsin.schemas.filters.keyword_hints import Diagnosis
from tocsin.schemas.filters.operator_hints import QUOTE_THE_NAME
from tocsin.schemas.filters.tokens import ABSENT, RESERVED_WORDS
from tocsin.schemas.filters.whole_names import find_whole_name, spell_name, unquote_name


def keyword_as_name(context: ErrorContext) -> Diagnosis:
    """Diagnose a reserved word in the place of an attribute."""
    if context.kind not in RESERVED_WORDS or "NAME" not in context.wanted or not context.found.isalpha():
        return None
    word = context.found
    remedy = "put the attribute first, as in delay exists; " if context.kind == "_EXISTS" else ""
    return (
        "filter.syntax",
        f'expected an attribute, but found the keyword "{word}"; {remedy}if it is an attribute name, put it in double '
        f'quotes: "{word}"',
    )


def null_as_value(context: ErrorContext) -> Diagnosis:
    """Diagnose a comparison with null, or with its word in another language, such as nil, on either side."""
    if not context.value_wanted:
        return None
    test = {"_EQUAL": "is null", "_UNEQUAL": "is not null"}.get(context.before_kind)
    name = spell_name(context.text, context.start, context.end)
    if context.kind == "_NULL" or name.lower() in ABSENT:
        tests = f'"{test}"' if test else '"is null" or "is not null"'
        as_string = "" if context.kind == "_NULL" else f", or put a string in single quotes: '{name}'"
        return "filter.syntax", f"{context.found} is not a value; write {tests} after the attribute{as_string}"
    if test and context.kind == "NAME" and (word := context.past[0]).lower() in ("nil", "none", "undefined"):
        return "filter.syntax", f"{word} is not a value; write {name:.400} {test}", word.start_pos or 0
    return None


def name_as_value(context: ErrorContext) -> Diagnosis:
    """Diagnose a string without its single quotes, or an attribute without ``field``."""
    if context.kind != "NAME" or "STRING" not in context.wanted or "NAME" in context.wanted:
        return None
    name = spell_name(context.text, context.start, context.end)
    if name.lower() in ("nan", "inf", "infinity"):
        return (
            "filter.syntax",
            f"{quote_for_message(name)} is not a valid value; nothing equals NaN, and an unbounded range needs only "
            "one bound",
        )
    return (
        "filter.syntax",
        f"expected a value, but found the name {quote_for_message(unquote_name(name))}; put a string in single quotes "
        "('JFK')" + f", or compare with the attribute by writing field({name:.400})" * ("_FIELD" in context.wanted),
    )


def leading_digit(context: ErrorContext) -> Diagnosis:
    """Diagnose a word that starts with a digit, where a name or a value can stand."""
    if context.kind != "" or "NAME" not in context.wanted or not context.found[0].isdecimal():
        return None
    if (whole := find_whole_name(context.text, context.start)) is None:
        return None
    return (
        "filter.syntax",
        f"{quote_for_message(whole.written)} is neither a number nor an unquoted name; put a name that starts with a "
        f"digit in double quotes ({whole.spelling:.400}), and a version, date or code in single quotes",
    )


def malformed_word(context: ErrorContext) -> Diagnosis:
    """Diagnose any other word that is no token."""
    if context.kind == "" and re.match(r"[\w.]", context.found):
        if re.fullmatch(r"0[xX][0-9a-fA-F]{1,64}", context.found):
            kind = "number"
            remedy = f"write {int(context.found, 16)}, or put a code in single quotes, which order it as text"
        elif context.found[0].isdecimal() or context.found[0] == ".":
            kind, remedy = "number", "write an amount in digits only, and put a version, date or code in single quotes"
        else:
            kind, remedy = "name", QUOTE_THE_NAME
        return "filter.syntax", f"{quote_for_message(context.found)} is not a valid {kind}; {remedy}"
    return None
