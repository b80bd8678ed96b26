"""Seeded trials of loading in columns find no difference."""

from collections import Counter

import pytest

from tests.fuzz import loading


@pytest.mark.parametrize("trials", [4, pytest.param(60, marks=pytest.mark.exhaustive)])
def test_seeded_trials_find_no_difference(trials):
    counts = Counter()
    for seed in range(1, trials + 1):
        assert loading.find_difference(seed, counts) is None, f"python -m tests.fuzz.loading --seed {seed}"
    assert counts["bound"] > counts["records"] / 4
    assert counts["matches"] > counts["records"]
