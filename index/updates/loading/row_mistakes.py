"""Finds the rows of a template whose own values are a mistake, although its sample has none."""

from collections.abc import Sequence

import numpy as np

from tocsin.index.primitives.columns.byte_rows import ByteRows
from tocsin.index.primitives.jit.annotations import Bools, Int64s
from tocsin.index.segments.stored_subscriptions import StoredSubscriptions
from tocsin.index.updates.loading.roles import WEIGHT, Column
from tocsin.index.updates.loading.stamping import Variable
from tocsin.index.updates.loading.tracing import Template
from tocsin.schemas.codecs.json_codec import decode_fields
from tocsin.schemas.limits import NO_LIMITS
from tocsin.schemas.semantics.lint.analysis import find_mistakes
from tocsin.schemas.semantics.lint.varying_values import may_change_warnings, may_reject_values
from tocsin.schemas.validation.rejections import Rejection


def find_warned_rows(
    template: Template, variables: Sequence[Variable], stored: StoredSubscriptions, records: ByteRows, rows: Int64s
) -> Bools:
    """Return the rows that have any mistake. ``rows`` are the places of ``stored`` among the ``records``."""
    members, _ = decode_fields(records[rows[0]], NO_LIMITS)
    varying = [(template.sites[site].owner, variable.values) for variable in variables for site in variable.sites]
    if not may_change_warnings(template.sample, members, varying):
        return np.zeros(len(rows), np.bool_)
    has_text = members.filter is not None or members.scope is not None
    fields = (decode_fields(record, NO_LIMITS)[0] if has_text else members for record in records.take(rows))
    return np.fromiter(map(bool, map(find_mistakes, stored.subscriptions(), fields, strict=True)), np.bool_)


def find_rejected_rows(
    template: Template, variables: Sequence[Variable], stored: StoredSubscriptions, records: ByteRows, rows: Int64s
) -> Bools:
    """Return the rows that have a proven mistake. Of those with the same suspect values, only one is checked."""
    members, tree = decode_fields(records[rows[0]], NO_LIMITS)
    if tree is not None or not (columns := _suspect_columns(template, variables)):
        return np.zeros(len(rows), np.bool_)
    first_rows: dict[object, int] = {}
    firsts = [first_rows.setdefault(key, row) for row, key in enumerate(zip(*columns, strict=True))]
    checked = np.fromiter(first_rows.values(), np.int64)
    is_rejected = np.zeros(len(rows), np.bool_)
    is_rejected[checked] = [
        any(isinstance(mistake, Rejection) for mistake in find_mistakes(subscription, members, with_warnings=False))
        for subscription in stored.decode(checked)
    ]
    return is_rejected[firsts]


def _suspect_columns(template: Template, variables: Sequence[Variable]) -> list[Column]:
    """Return all columns of each predicate that has a suspect one, because its values are judged together."""
    sites = [(template.sites[site], variable.values) for variable in variables for site in variable.sites]
    groups = {site.group for site, values in sites if site.role is not WEIGHT and may_reject_values(site.owner, values)}
    return [values for site, values in sites if site.group in groups]
