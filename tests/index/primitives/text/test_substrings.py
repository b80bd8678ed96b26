"""A search finds exactly the needles that occur, at a bounded cost for each position."""

import random
from itertools import product

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from tocsin.index.primitives.columns.byte_rows import ByteRows
from tocsin.index.primitives.text import needle_table, substrings
from tocsin.index.primitives.text.needle_table import LONG_NEEDLE, MAX_LISTED, START_SHIFT, WINDOW, NeedleTable
from tocsin.index.primitives.text.substrings import NeedleScratch, search_needles

BEGIN, END = bytes([needle_table.BEGIN]), bytes([needle_table.END])


class Search:
    def __init__(self, *groups):
        self.groups = [sorted(set(group)) for group in groups]
        self.needles = [needle for group in self.groups for needle in group]
        group = np.repeat(np.arange(len(groups), dtype=np.int32), list(map(len, self.groups)))
        self.table = NeedleTable.build(group, ByteRows.of(self.needles))
        self.scratch = NeedleScratch.of(self.table)

    def find(self, text, group=0):
        """The bytes around the text are those that the needles have."""
        data = np.frombuffer(b"aa" + BEGIN + text + END + b"a" * WINDOW, np.uint8)
        count = search_needles(self.table, self.scratch, group, data, 2, len(data) - WINDOW)
        return sorted(self.needles[needle] for needle in self.scratch.found[:count])

    def check(self, text, group=0):
        framed, own = BEGIN + text + END, self.groups[group] if group < len(self.groups) else []
        assert self.find(text, group) == [needle for needle in own if needle in framed]


def anchored(rng, text):
    return rng.choice((text, text, BEGIN + text, text + END))


LETTERS = st.text("ab\0\u00e9", min_size=1, max_size=11).map(str.encode)
NEEDLES = LETTERS | LETTERS.map(BEGIN.__add__) | LETTERS.map(lambda text: text + END)


@given(st.lists(st.lists(NEEDLES, max_size=8), min_size=1, max_size=3), st.lists(LETTERS, max_size=4))
def test_needles_are_found_wherever_they_occur(groups, texts):
    search = Search(*groups)
    own = [needle.strip(BEGIN + END) for needle in search.needles]
    for text, group in product((b"", *texts, *own, b"".join(own + texts)), range(4)):
        search.check(text, group)


@pytest.mark.parametrize("lengths", [(1, 24), (LONG_NEEDLE - 5, LONG_NEEDLE + 40)], ids=["short", "long"])
@pytest.mark.parametrize("kinds", [(b"", b""), (BEGIN, b""), (b"", END), None], ids=["inner", "start", "end", "mixed"])
def test_needles_of_few_distinct_windows_are_found(lengths, kinds):
    rng = random.Random(1)

    def draw(length):
        return bytes(rng.choices(b"ab", (lengths[1] // 4, 1), k=length))

    texts = [draw(rng.randint(*lengths)) for _ in range(1500)]
    needles = [anchored(rng, text) if kinds is None else text.join(kinds) for text in texts]
    search = Search(needles[:700], needles[700:])
    assert len(search.table.crowded) > 50 or (kinds == (b"", END) and lengths[1] <= LONG_NEEDLE)
    for text in texts[::25]:
        for group in range(2):
            search.check(text, group)
            search.check(draw(rng.choice((0, 300))) + text + draw(rng.choice((0, 3))), group)


@pytest.mark.parametrize("shape", [b"https://example.com/items/%d", b"%d.hosts.example.com", b"/var/log/%d/out.log"])
def test_needles_with_a_common_beginning_or_end_spread_out(shape):
    search = Search([shape % number for number in range(10_000, 30_000)])
    assert np.diff(search.table.bucket >> START_SHIFT).max() <= MAX_LISTED + 1
    assert len(search.table.crowded) < 200
    search.check(b"see " + shape % 12_345 + shape % 299_991)


def test_suffixes_of_few_distinct_parts_need_no_binary_search():
    parts = [b"/usr", b"/local", b"/share", b"/lib", b"/x"]
    paths = [b"".join(path) for depth in range(1, 7) for path in product(parts, repeat=depth)]
    search = Search([*(path + END for path in paths), b"al/sh", BEGIN + b"/lib/x"])
    assert len(search.table.crowded) < len(paths) // 100
    for path in paths[::1500]:
        for text in (path, b"/lib/x" * 41 + path, path + b"/", path + path):
            search.check(text)


@pytest.mark.parametrize(("suffix", "stored"), [(b"/x", 0x4D0417EAE1C19FDB), (b"/usr/local/lib/x", 0xF4B5BA40D7911C54)])
def test_the_hash_of_a_whole_suffix_is_that_of_stored_segments(suffix, stored):
    """The golden directory of format 10 lists no suffix under this hash. Another hash needs a new format."""
    data = np.frombuffer(suffix + END + b"a" * WINDOW, np.uint8)
    assert needle_table.hash_suffix(data, 0, len(data) - WINDOW) == stored


def test_long_needles_in_long_texts_take_linear_time():
    """A comparison at every position would need about 10**11 steps."""
    half = b"a" * 2**19
    search = Search([half, half + b"b", b"b" + half, b"ab", *(b"a" * n for n in (1, 255, 256, 257, 5_000))])
    for text in (b"a" * 2**20, half + b"b" + half, (half[1:] + b"b") * 2):
        search.check(text)


def test_crowded_needles_are_found_when_the_budget_for_long_ones_runs_out():
    search = Search([*(b"a" * n for n in range(8, 300, 9)), *(b"a" * n for n in (20_000, 30_000, 40_001))])
    for text in (b"a" * 40_000, (b"a" * 19_999 + b"b") * 3 + b"a" * 20_000):
        search.check(text)
        assert search.scratch.state[substrings._BUDGET] < 0


def test_a_long_chain_of_prefixes_is_not_compared_again_at_each_position():
    """That would need about 10**11 steps."""
    assert Search([b"aa", *(b"a" * 255 + b"A" + b"x" * n for n in range(1_100))]).find(b"a" * 300_000) == [b"aa"]
