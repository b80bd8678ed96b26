"""Conversion of Sigma correlation rules to alert policies."""

from __future__ import annotations

import math
from typing import Any

from sigma.correlations import SigmaCorrelationCondition, SigmaCorrelationRule

from tocsin.schemas.alerts import MAX_COUNT, MAX_KEY_ATTRIBUTES, AlertPolicy, format_policy
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.imports.parts import expect_strings, unsupported_error


def convert_correlation(rule: SigmaCorrelationRule) -> dict[str, Any]:
    """Return the field ``alert`` for a correlation over one rule.

    Raises
    ------
    ValidationError
        ``import.unsupported`` if no alert policy has the meaning of the correlation.
    """
    kind, condition = rule.type.name.lower(), rule.condition
    if kind not in ("event_count", "value_count") or not isinstance(condition, SigmaCorrelationCondition):
        raise _unsupported(f"the correlation type {kind}; only event_count and value_count are supported")
    if len(rule.referenced_rules) != 1:
        raise _unsupported(f"a correlation over {len(rule.referenced_rules)} rules; merge them into one")
    operator = condition.op.name.lower()
    if operator not in ("gt", "gte"):
        raise _unsupported(f"the condition {operator}, which needs an upper bound on the count; use gt or gte")
    count = math.floor(condition.count) + 1 if operator == "gt" else math.ceil(condition.count)
    if not 1 <= count <= MAX_COUNT:
        raise _unsupported(f"a count of {count:,}; it must be from 1 to {MAX_COUNT:,}")
    per = tuple(dict.fromkeys(_resolve_alias(rule, name) for name in rule.group_by or ()))
    if len(per) > MAX_KEY_ATTRIBUTES:
        raise _unsupported(f"{len(per)} group-by fields; use at most {MAX_KEY_ATTRIBUTES}")
    policy = format_policy(AlertPolicy(per, count=count, within=rule.timespan.seconds * 1_000_000))
    if kind == "value_count":
        fields = expect_strings(condition.fieldref, "")
        if len(fields) != 1:
            raise _unsupported(f"a value_count over {len(fields)} fields; count one")
        policy["distinct"] = _resolve_alias(rule, fields[0])
    return policy


def _resolve_alias(rule: SigmaCorrelationRule, name: str) -> str:
    alias = rule.aliases.aliases.get(name)
    return name if alias is None else alias.mapping.get(rule.referenced_rules[0], name)


def _unsupported(problem: str) -> ValidationError:
    return unsupported_error(f"an alert policy cannot express {problem}", "")
