"""Seeded trials from the bytes of records find no difference, and do find faults that only that path shows."""

import pytest

from tests.fuzz import wire
from tests.fuzz.trial import Counts
from tocsin.index.api import conversion
from tocsin.stream.records.record_headers import BatchHeaders

SMALL = 8
"""A seed whose subscriptions read headers."""


@pytest.mark.parametrize(("trials", "rows"), [(4, 10_000), pytest.param(24, 100_000, marks=pytest.mark.exhaustive)])
def test_seeded_trials_find_no_difference(trials, rows):
    counts = Counts()
    for seed in range(1, trials + 1):
        assert wire.find_difference(seed, counts) is None, f"python -m tests.fuzz.wire --seed {seed}"
    assert counts.rows > rows


def lose_headers(patch):
    patch.setattr(BatchHeaders, "__getitem__", lambda self, row: ())


def lose_the_time(patch):
    patch.setattr(conversion, "to_microseconds", lambda time: 1)


@pytest.mark.parametrize(("inject", "path"), [(lose_headers, "the worker"), (lose_the_time, "match")])
def test_an_injected_fault_is_reported_with_its_pair(inject, path, monkeypatch, capsys):
    inject(monkeypatch)
    assert wire.main(["--seed", str(SMALL)]) == 1
    printed = capsys.readouterr().out
    assert f"seed {SMALL}: {path}" in printed
    assert '\nsubscription: {"' in printed
