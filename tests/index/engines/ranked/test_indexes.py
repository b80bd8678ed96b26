"""The scored indexes return the same intervals as a linear scan, within the paper's bounds on counted work."""

import itertools

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from benchmarks.support.interval_indexes.scored_index import ScoredIndex
from benchmarks.support.interval_indexes.unranked import UnrankedIndex
from tocsin.index.engines.ranked.indexes.forest import KINDS, narrow
from tocsin.index.engines.ranked.indexes.interval_tree import build_interval_tree
from tocsin.index.engines.ranked.indexes.layout import Intervals
from tocsin.index.engines.ranked.indexes.segment_tree import build_segment_tree
from tocsin.index.engines.ranked.indexes.sopt import build_arrangement, build_constraint_graph
from tocsin.schemas.errors import TocsinError

PAIRS = st.lists(st.tuples(st.integers(0, 30), st.integers(0, 30)).map(sorted), max_size=40)


def make_intervals(pairs, positions=None):
    low, high = np.array(pairs, np.int32).reshape(-1, 2).T.copy()
    return Intervals(low, high, np.arange(len(low), dtype=np.int32), positions or int(high.max(initial=0)) + 1)


def random_pairs(count, longest, seed=1):
    rng = np.random.default_rng(seed)
    low = rng.integers(0, 400, count)
    return np.stack([low, low + rng.integers(0, longest, count)], axis=1)


SHAPES = {
    "short": random_pairs(1500, 6),
    "long": random_pairs(1500, 200),
    "shortest first": sorted(random_pairs(1500, 100).tolist(), key=lambda pair: pair[1] - pair[0]),
    "identical": [(3, 9)] * 300,
    "one point": [(5, 5)] * 300,
    "nested": [(i, 400 - i) for i in range(200)],
    "nested, innermost first": [(200 - i, 200 + i) for i in range(200)],
    "touching staircase": [(i, i + 1) for i in range(300)],
    "disjoint": [(2 * (i * 77 % 200),) * 2 for i in range(200)],
    "alternating ends": [(0, 1), (98, 99)] * 200 + [(50, 50)],
}


@pytest.fixture(params=SHAPES)
def intervals(request):
    return make_intervals(SHAPES[request.param])


def scan(intervals, positions, k):
    ranks = np.full((len(positions), k), -1)
    for row, position in zip(ranks, positions, strict=True):
        hits = intervals.rank[(intervals.low <= position) & (position <= intervals.high)][:k]
        row[: len(hits)] = hits
    return ranks


def assert_all_indexes_equal_a_scan(intervals, branching, ks):
    positions = np.arange(-1, intervals.positions + 1, dtype=np.int32)
    indexes = {kind: ScoredIndex(kind, intervals, branching) for kind in KINDS} | {"unranked": UnrankedIndex(intervals)}
    for k in ks:
        expected = scan(intervals, positions, k)
        for kind, index in indexes.items():
            assert np.array_equal(index.find_top(positions, k), expected), (kind, k)


def count_work(index, position, k):
    """Return the counters of one query."""
    before = index.counters
    index.find_top(np.array([position], np.int32), k)
    return before._make(np.subtract(index.counters, before).tolist())


@settings(max_examples=60)
@given(pairs=PAIRS, branching=st.sampled_from((2, 3, 8)), k=st.integers(1, 41))
@pytest.mark.core
@pytest.mark.slow  # compiles optional engines
def test_every_index_returns_the_hits_in_rank_order(pairs, branching, k):
    assert_all_indexes_equal_a_scan(make_intervals(pairs), branching, [k])


def test_every_index_handles_extreme_shapes(intervals):
    assert_all_indexes_equal_a_scan(intervals, 4, [1, 20, len(intervals.low) + 1])


@pytest.mark.parametrize("b", [2, 3, 8, 50])
def test_every_index_handles_sizes_around_full_nodes(b):
    for count in (0, 1, b - 1, b, b + 1, b * b, b * b + 1):
        assert_all_indexes_equal_a_scan(make_intervals(random_pairs(count, 60)), b, [count + 1])


def test_the_constraint_graph_has_at_most_3n_edges(intervals):
    source, target = build_constraint_graph(intervals)
    assert len(source) <= 3 * len(intervals.low)
    assert (source < target).all()


@settings(max_examples=60)
@given(pairs=PAIRS)
def test_the_sweep_finds_exactly_the_edges_of_the_quadratic_definition(pairs):
    """An edge joins two intervals that share a position which no interval ranked between them contains."""
    expected = set()
    for position in range(31):
        expected |= set(itertools.pairwise(i for i, (low, high) in enumerate(pairs) if low <= position <= high))
    source, target = build_constraint_graph(make_intervals(pairs))
    assert set(zip(source.tolist(), target.tolist(), strict=True)) == expected
    assert len(source) <= 3 * len(pairs)


@settings(max_examples=60)
@given(pairs=PAIRS.filter(len))
def test_the_arrangement_continues_with_the_leftmost_interval_that_no_better_one_overlaps(pairs):
    left, expected = list(range(len(pairs))), []
    while left:
        free = [
            i
            for i in left
            if not any(j < i and pairs[j][0] <= pairs[i][1] and pairs[i][0] <= pairs[j][1] for j in left)
        ]
        expected.append(min(free, key=lambda i: pairs[i][0]))
        left.remove(expected[-1])
    assert build_arrangement(make_intervals(pairs)).entries.tolist() == expected


@pytest.mark.parametrize("branching", [2, 4, 16])
def test_the_sopt_r_tree_visits_at_most_k_empty_leaves(intervals, branching):
    """A query that runs out of hits may end on one more empty leaf than it has hits."""
    index = ScoredIndex("sopt-r", intervals, branching)
    for position, k in itertools.product(range(0, intervals.positions, 3), (1, 5, 40)):
        work = count_work(index, position, k)
        assert work.empty_leaves <= min(k, work.sorted_accesses + 1)


def test_score_order_can_make_every_leaf_empty_where_the_arrangement_does_not():
    intervals = make_intervals(SHAPES["alternating ends"])
    assert count_work(ScoredIndex("scored-r", intervals, 4), 50, 1).empty_leaves == 100
    assert count_work(ScoredIndex("sopt-r", intervals, 4), 50, 1).empty_leaves == 0


@pytest.mark.parametrize("branching", [2, 16])
def test_the_ir_tree_has_no_holes(intervals, branching):
    index = ScoredIndex("ir-tree", intervals, branching)
    index.find_top(np.arange(intervals.positions, dtype=np.int32), len(intervals.low) + 1)
    assert index.counters.boxes > 0
    assert index.counters.holes == 0


def test_the_ir_tree_skips_the_misses_that_the_scored_interval_tree_scans():
    intervals = make_intervals([(50, 50)] * 4095 + [(0, 50)])
    assert count_work(ScoredIndex("scored-interval", intervals, 4), 0, 1).boxes == 1 + 4096
    assert count_work(ScoredIndex("ir-tree", intervals, 4), 0, 1).boxes == 1 + 4 * 6


def test_the_interval_tree_is_balanced_and_each_node_contains_its_split(intervals):
    lengths, entries, nodes = build_interval_tree(intervals)
    split = np.repeat(nodes[:, 0], lengths)
    assert sorted(entries) == list(range(len(intervals.low)))
    assert ((intervals.low[entries] <= split) & (split <= intervals.high[entries])).all()

    def height(node):
        return 0 if node < 0 else 1 + max(height(nodes[node, 1]), height(nodes[node, 2]))

    assert height(0) <= len(entries).bit_length()


def test_the_segment_tree_stores_an_interval_at_most_twice_per_level(intervals):
    lengths, entries, _ = build_segment_tree(intervals._replace(positions=1024))
    level = np.repeat([node.bit_length() for node in range(len(lengths))], lengths)
    assert np.bincount(entries * 16 + level).max() <= 2


@pytest.mark.parametrize("branching", [2, 8, 50])
def test_the_r_tree_levels_add_the_space_that_the_paper_states(branching):
    intervals = make_intervals(random_pairs(20_000, 200))
    data = 12 * len(intervals.low)
    assert data < ScoredIndex("sopt-r", intervals, branching).nbytes <= data * (1 + 2 / (branching - 1))


def test_bad_arguments_are_rejected_with_the_allowed_values():
    intervals = make_intervals([(1, 2)])
    with pytest.raises(ValueError, match="unknown index 'r'; choose one of scored-interval, "):
        ScoredIndex("r", intervals, 2)
    with pytest.raises(ValueError, match="branching factor is 1; it must be from 2"):
        ScoredIndex("sopt-r", intervals, 1)
    with pytest.raises(ValueError, match="k is 0; it must be at least 1"):
        ScoredIndex("sopt-r", intervals, 2).find_top(intervals.low, 0)
    for pair in ((2, 1), (-1, 1), (1, 3)):
        with pytest.raises(ValueError, match="0 <= low <= high < 3"):
            ScoredIndex("sopt-r", make_intervals([pair], 3), 2)
    with pytest.raises(TocsinError, match=r"too many ranges.*job\.shards"):
        narrow(np.array([0, 2**31]))
