"""No subscription within the default limits takes unbounded memory for events within them."""

import multiprocessing
import sys
from concurrent.futures import ProcessPoolExecutor
from typing import get_args

import msgspec
import pytest

from tests.limits.cases import CASES
from tests.limits.measure import measure
from tocsin.schemas.expression import COUNT, FIELDS, Derive, Leaf
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.functions.derived import PUBLIC_FUNCTIONS

SEED = 1

MAX_GROWTH = 600 << 20
"""The bound in ``docs/sizing.md``."""


def test_every_predicate_and_function_has_a_case():
    covered, nodes = set(), [parse_filter(case.predicate(1)) for case in CASES.values()]
    for node in nodes:
        if isinstance(node, tuple):
            nodes += node
        elif isinstance(node, msgspec.Struct):
            covered.add(node.function if isinstance(node, Derive) else type(node))
            nodes += msgspec.structs.astuple(node)
    assert {*get_args(Leaf), *PUBLIC_FUNCTIONS, COUNT, FIELDS} - covered == set()


@pytest.mark.exhaustive
@pytest.mark.skipif(sys.platform != "linux", reason="reads the peak memory from /proc")
@pytest.mark.parametrize("name", CASES)
def test_the_largest_subscription_matches_the_largest_event_in_bounded_memory(name, tmp_path):
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as process:
        growth = process.submit(measure, name, SEED, tmp_path).result()
    assert growth < MAX_GROWTH
