"""The stored form of regular expression and substring predicates."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from tocsin.index.block.predicates.range_bounds import Arrays
from tocsin.index.block.predicates.vocabulary import ContainsText, MatchesPattern, Predicate
from tocsin.index.columns.byte_rows import ByteRows
from tocsin.index.columns.terms import text_bytes
from tocsin.index.text.substrings import prefix_parents


def value_tests(predicates: Sequence[Predicate]) -> tuple[list[MatchesPattern | ContainsText], Arrays]:
    """Return the string predicates in id order, and the arrays of `StringTestArrays`."""
    patterns = sorted((p for p in predicates if isinstance(p, MatchesPattern)), key=lambda p: (p.attribute, p.pattern))
    needles = sorted((p for p in predicates if isinstance(p, ContainsText)), key=lambda p: (p.attribute, p.text))
    pattern_attribute = np.array([p.attribute for p in patterns], np.int32)
    needle_attribute = np.array([p.attribute for p in needles], np.int32)
    pattern_rows = ByteRows.of([text_bytes(p.pattern) for p in patterns])
    needle_rows = ByteRows.of([text_bytes(p.text) for p in needles])
    needle_attribute.flags.writeable = False
    return [*patterns, *needles], {
        "pattern_attribute": pattern_attribute,
        "pattern_offsets": pattern_rows.offsets,
        "pattern_data": pattern_rows.data,
        "needle_attribute": needle_attribute,
        "needle_offsets": needle_rows.offsets,
        "needle_data": needle_rows.data,
        "needle_parent": prefix_parents(needle_attribute, needle_rows),
    }
