"""The updatable IR-tree behaves like a sorted list under any sequence of updates, and keeps its invariants."""

import itertools
import random

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from benchmarks.support.interval_indexes.b_tree import CHILD, HIGH, LOW, NO_NODE
from benchmarks.support.interval_indexes.dynamic_ir_tree import DynamicIRTree
from tocsin.schemas.values import INT64_MAX

POSITIONS = st.integers(0, 31) | st.sampled_from((2**53, INT64_MAX - 1, INT64_MAX))
SCORES = st.integers(-3, 3) | st.sampled_from((-INT64_MAX, INT64_MAX))


def read_subtree(pool, node, visited):
    """Check a subtree's summaries and that it has no hole; return its height and its leaf slots."""
    visited.append(node)
    slots = pool.slots[node, : pool.size[node]].tolist()
    assert 1 <= len(slots) < pool.slots.shape[1]
    assert max(slot[LOW] for slot in slots) <= min(slot[HIGH] for slot in slots), "all boxes share a position"
    if slots[0][CHILD] == NO_NODE:
        return 1, slots
    heights, entries = set(), []
    for slot in slots:
        height, below = read_subtree(pool, slot[CHILD], visited)
        assert slot[:CHILD] == [*below[-1][:LOW], min(e[LOW] for e in below), max(e[HIGH] for e in below)]
        heights.add(height)
        entries += below
    assert len(heights) == 1
    return heights.pop() + 1, entries


def assert_consistent(tree, model):
    visited, stored = [], {}
    for blocks in tree.roots.values():
        for root in blocks.values():
            _, entries = read_subtree(tree.pool, root, visited)
            assert entries == sorted(entries)
            stored |= {id_: (low, high, -cost) for cost, id_, low, high, _ in entries}
    assert stored == model
    assert len(tree) == len(model)
    assert sorted(visited + tree.pool.free[: tree.pool.free_count[0]].tolist()) == list(range(len(tree.pool.size)))


def scan(model, position):
    hits = [(id_, score) for id_, (low, high, score) in model.items() if low <= position <= high]
    return sorted(hits, key=lambda hit: (-hit[1], hit[0]))


class Updates(RuleBasedStateMachine):
    @initialize(branching=st.sampled_from((3, 4, 8)))
    def create(self, branching):
        self.tree, self.model = DynamicIRTree(branching), {}

    @rule(id_=st.integers(0, 99), ends=st.tuples(POSITIONS, POSITIONS).map(sorted), score=SCORES)
    def insert_or_replace(self, id_, ends, score):
        self.tree.insert(id_, *ends, score)
        self.model[id_] = (*ends, score)

    @rule(seed=st.integers(0, 999))
    def insert_many(self, seed):
        rng = random.Random(seed)
        for id_ in rng.sample(range(100), 40):
            self.insert_or_replace(id_, sorted(rng.choices(range(32), k=2)), rng.randrange(5))

    @precondition(lambda self: self.model)
    @rule(seed=st.integers(0, 999), count=st.sampled_from((1, 10, 100)))
    def delete(self, seed, count):
        for id_ in random.Random(seed).sample(sorted(self.model), min(count, len(self.model))):
            self.tree.delete(id_)
            del self.model[id_]

    @precondition(lambda self: self.model)
    @rule(data=st.data(), score=SCORES)
    def change_score(self, data, score):
        id_ = data.draw(st.sampled_from(sorted(self.model)))
        self.tree.set_score(id_, score)
        self.model[id_] = (*self.model[id_][:2], score)

    @invariant()
    def equals_the_model(self):
        assert_consistent(self.tree, self.model)
        for position in (-1, 0, 7, 15, 16, 26, 2**53, INT64_MAX, INT64_MAX + 1):
            assert list(self.tree.probe(position)) == scan(self.model, position)


TestUpdates = Updates.TestCase
TestUpdates.settings = settings(max_examples=25, stateful_step_count=25)


def test_sorted_insertions_keep_the_height_logarithmic_and_deletions_return_the_nodes():
    tree, model = DynamicIRTree(4), {i: (500 - i % 500, 600 + i, i) for i in range(400)}
    for id_, interval in model.items():
        tree.insert(id_, *interval)
    assert_consistent(tree, model)
    [root] = tree.roots[10].values()
    assert read_subtree(tree.pool, root, [])[0] <= 9
    assert list(itertools.islice(tree.probe(550), 100)) == scan(model, 550)[:100]
    for id_ in [id_ for id_ in model if id_ % 20]:
        tree.delete(id_)
        del model[id_]
    assert_consistent(tree, model)
    assert len(tree.pool.size) - tree.pool.free_count[0] <= len(model)


def test_a_rejected_update_changes_nothing():
    tree = DynamicIRTree()
    tree.insert(1, 2, 3, 4)
    for arguments in ((1, 3, 2, 0), (1, -1, 2, 0), (-1, 1, 2, 0), (1, 1, 2**63, 0), (1, 1, 2, -(2**63))):
        with pytest.raises(ValueError, match="use 64-bit integers"):
            tree.insert(*arguments)
    with pytest.raises(KeyError):
        tree.delete(2)
    with pytest.raises(KeyError):
        tree.set_score(2, 0)
    assert_consistent(tree, {1: (2, 3, 4)})
    with pytest.raises(ValueError, match="at least 3"):
        DynamicIRTree(2)
