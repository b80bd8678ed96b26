"""Which fields a document has in Elasticsearch: ``exists``, and the constant that a document may omit."""

from __future__ import annotations

import operator

from tocsin.schemas.expression import (
    And,
    Derive,
    Exists,
    Expression,
    Glob,
    In,
    Matches,
    NotExists,
    Or,
    Range,
    StartsWith,
)
from tocsin.schemas.functions.patterns import full_match
from tocsin.schemas.functions.texts import glob_regex
from tocsin.schemas.imports.bool_mappings import SCALAR_KINDS, Context, Field
from tocsin.schemas.imports.bool_values import as_text
from tocsin.schemas.imports.parts import combine, expect_scalar, unsupported_error


def convert_exists(name: str, path: str, context: Context) -> Expression:
    """Convert ``exists`` on a field or a pattern. An object exists if a searchable field below it has a value."""
    is_all = name == "*" or (bool(context.nested) and name in (context.nested, f"{context.nested}.*"))
    if is_all or (name.endswith(".*") and name.count("*") == 1):
        parent = context.nested if is_all else name.removesuffix(".*")
        return _any_below(parent, "" if is_all else context.relative(parent, path), path, context)
    if "*" in name and context.fields:
        return combine(Or, [convert_exists(found, path, context) for found in context.select(name)])
    tests: list[Expression] = []
    for field, _ in context.readings(name, path):
        if not field.is_searchable:
            continue
        if field.kind not in ("object", "nested"):
            tests.append(allow_omitted(field, Exists(field.name), path))
        if field.kind not in SCALAR_KINDS or field.is_flattened:
            tests.append(_any_below(name, field.name, path, context))
    return combine(Or, tests)


def _any_below(parent: str, attribute: str, path: str, context: Context) -> Expression:
    """Return the test for a value below an object, which has the full name ``parent``."""
    prefix = f"{parent}." if parent else ""
    fields = [field for name, field in context.fields.items() if f"{name}.".startswith(prefix)]
    if all(field.is_searchable and not (field.kind == "object" and field.is_closed) for field in fields):
        return Exists(Derive("fields", attribute))
    names = dict.fromkeys(context.fields[name].name for name in context.select(f"{prefix}*"))
    return combine(Or, [Exists(context.relative(name, path)) for name in names])


def allow_omitted(field: Field, test: Expression, path: str) -> Expression:
    """Extend a test to the events that omit a ``constant_keyword`` field, if its constant satisfies the test."""
    if field.options.get("type") != "constant_keyword" or field.options.get("value") is None:
        return test
    constant = as_text(expect_scalar(field.options["value"], path))
    return Or((test, NotExists(field.name))) if _holds(test, constant, path) else test


def _holds(test: Expression, text: str, path: str) -> bool:
    """Evaluate a test of a keyword field on one string."""
    match test:
        case And(args) | Or(args):
            return (all if isinstance(test, And) else any)(_holds(arg, text, path) for arg in args)
        case Exists():
            return True
        case In(_, values):
            return text in values
        case Range():
            bounds = {name: getattr(test, name) for name in ("gt", "ge", "lt", "le")}
            return all(bound is None or getattr(operator, name)(text, bound) for name, bound in bounds.items())
        case StartsWith(_, prefix, ignore_case):
            return text.lower().startswith(prefix.lower()) if ignore_case else text.startswith(prefix)
        case Glob(_, pattern, ignore_case):
            return full_match("(?i)" * ignore_case + glob_regex(pattern), text)
        case Matches(_, pattern):
            return full_match(pattern, text)
    raise unsupported_error("this query is not supported on a constant_keyword field; use term", path)
