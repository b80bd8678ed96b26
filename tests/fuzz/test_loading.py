"""Seeded trials of loading in columns find no difference, and do find a check that is missing."""

from collections import Counter

import numpy as np
import pytest

from tests.fuzz import loading
from tocsin.index.loading import loader, roles, sites


@pytest.mark.parametrize("trials", [4, pytest.param(60, marks=pytest.mark.exhaustive)])
def test_seeded_trials_find_no_difference(trials):
    counts = Counter()
    for seed in range(1, trials + 1):
        assert loading.find_difference(seed, counts) is None, f"python -m tests.fuzz.loading --seed {seed}"
    assert counts["bound"] > counts["records"] / 4
    assert counts["matches"] > counts["records"]


FAULTS = {
    "order": (sites.roles, "BOUND", roles.Role(roles.BOUND.classify)),
    "latitude": (sites.roles, "LATITUDE", roles.LONGITUDE),
    "wrapping": (sites, "is_cyclic", lambda _: False),
    "lint": (loader, "depends_on_values", lambda *_: False),
    "quotes": (sites.roles, "VALUE", roles.Role(lambda one: np.ones(len(one), bool), relate=roles.VALUE.relate)),
}


@pytest.mark.exhaustive
@pytest.mark.parametrize("fault", FAULTS)
def test_a_missing_check_is_found(fault, monkeypatch):
    def differs(seed):
        try:
            return loading.find_difference(seed, Counter()) is not None
        except (OverflowError, ValueError):
            return True

    monkeypatch.setattr(*FAULTS[fault])
    assert any(map(differs, range(1, 300)))
