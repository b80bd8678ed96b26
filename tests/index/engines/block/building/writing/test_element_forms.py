"""A form holds the conditions of its elements, so that no build compiles them again."""

import json
from unittest.mock import Mock

import numpy as np
import pytest

from tests.contract.support import numbered
from tocsin.index.contract.form_operations import concatenate_forms
from tocsin.index.engines.block.building.compiler.form_writer import compile_form
from tocsin.index.engines.block.building.writing import builder, element_forms
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.primitives.columns.byte_rows import ByteRows
from tocsin.index.updates.loading.loader import MIN_ROWS, Loader
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.limits import DEFAULT_LIMITS

FILTERS = (
    "any a where (x = 1 and any b where (y > 2 and not z = 3))",
    "any a.b where (y > 2 and not z = 3) or k = 1",
    "any c where (* = 1 or any b where (y > 2 and not z = 3))",
    "any c where (* = 1 and false) or p within 1 km of (0, 0)",
)


def population():
    return numbered(map(parse_filter, FILTERS))


def content(form):
    return [form.values.to_list(), *(array.tolist() for array in form[1:])]


@pytest.fixture
def compiled(monkeypatch):
    """The calls that compile nested expressions."""
    spy = Mock(wraps=compile_form)
    monkeypatch.setattr(element_forms, "compile_form", spy)
    monkeypatch.setattr(builder, "compile_form", spy)
    return spy


def test_a_build_compiles_no_condition(compiled):
    form = BlockEngine().compile(population())
    compiled.reset_mock()
    assert "elements.index.elements.index.sizes" in builder.build_parts(form)
    compiled.assert_not_called()


def test_a_condition_is_compiled_once_for_all_paths_and_levels(compiled):
    BlockEngine().compile(population())
    expressions = [one.expression for call in compiled.call_args_list for one in call.args[0]]
    assert len(expressions) == 4 + 4, "the distinct conditions, and the tests of a, a.b, b and c"


def test_joined_forms_equal_the_form_of_all_their_subscriptions():
    forms = [BlockEngine().compile([one]) for one in population()]
    assert content(concatenate_forms(forms)) == content(BlockEngine().compile(population()))


def test_a_form_without_conditions_builds_the_same_arrays():
    bare, whole = builder.build_parts(compile_form(population())), BlockEngine().build(population())
    assert bare.keys() == whole.keys()
    assert all(np.array_equal(bare[name], whole[name]) for name in bare)


def test_a_template_binds_the_literals_of_conditions():
    patterns = [{"a": {"x": [f"v{n}"], "b": {"y": [{"numeric": [">", n + 5]}]}}} for n in range(MIN_ROWS)]
    records = ByteRows.of([json.dumps({"event_pattern": pattern}).encode() for pattern in patterns])
    ids = ByteRows.of([b"%03d" % n for n in range(MIN_ROWS)])
    (bound,) = Loader(BlockEngine(), DEFAULT_LIMITS).bind(ids, records)
    assert content(bound.stored.form) == content(BlockEngine().compile(list(bound.stored.subscriptions())))
