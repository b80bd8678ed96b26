"""The shortcuts for a few changes give NumPy's results."""

from itertools import combinations, product

import numpy as np
import pytest

from tocsin.index.primitives.columns import sorted_sets
from tocsin.index.primitives.columns.sorted_sets import find_few_added, insert_sorted

pytestmark = pytest.mark.core


def test_every_pair_of_small_sets(monkeypatch):
    monkeypatch.setattr(sorted_sets, "MIN_LENGTH", 0)
    monkeypatch.setattr(sorted_sets, "VALUES_PER_CHANGE", 1)
    sets = [chosen for size in range(7) for chosen in combinations(range(6), size)]
    for before, after in product(sets, sets):
        added = find_few_added(np.array(before, np.uint32), np.array(after, np.uint32))
        if set(before) <= set(after) and len(after) <= 2 * len(before):
            assert added.tolist() == sorted(set(after) - set(before))
        else:
            assert added is None


@pytest.mark.parametrize("count", [0, 1, 100, 5_000])
def test_a_long_set(count):
    values = np.random.default_rng(count).permutation(100_000).astype(np.uint32)
    new = np.sort(values[:count])
    before = np.sort(values[count:])
    after = insert_sorted(before, new)
    assert np.array_equal(after, np.arange(100_000))
    added = find_few_added(before, after)
    assert added is None if count > 100 else np.array_equal(added, new)
