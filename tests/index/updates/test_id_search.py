"""Hashing a small segment finds the rows that a binary search for each id finds."""

import random

import numpy as np
import pytest

from tocsin.index.primitives.columns.byte_rows import ByteRows
from tocsin.index.updates import id_search
from tocsin.index.updates.id_search import IdSearch


@pytest.mark.parametrize("hash_bits", [64, 3], ids=["real hashes", "collisions"])
@pytest.mark.parametrize("is_hashed", [True, False])
def test_exactly_the_rows_with_one_of_the_ids_are_found(monkeypatch, hash_bits, is_hashed):
    hashes = ByteRows.hashes
    monkeypatch.setattr(ByteRows, "hashes", lambda rows: hashes(rows) & np.uint64(2**hash_bits - 1))
    monkeypatch.setattr(id_search, "HASHES_PER_SEARCH", 10**6 * is_hashed)
    rng, ids = random.Random(1), [b"", *(b"%d" % n * (1 + n % 3) for n in range(400))]
    for _ in range(30):
        parts = [rng.choices(ids, k=rng.choice((0, 1, 80))) for _ in range(rng.randrange(4))]
        search, wanted = IdSearch(list(map(ByteRows.of, parts))), set().union(*parts)
        for size in (0, 1, 200):
            stored = sorted(set(rng.sample(ids, size)))
            found = search.find_in(ByteRows.of(stored))
            assert {stored[row] for row in found} == wanted.intersection(stored)
