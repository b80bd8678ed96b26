"""A threshold is unfolded into tests that admit few candidates, and its matches and scores are the oracle's."""

import json
import random
from itertools import product

import pytest

from tests.contract.support import agree, dense_event, opened
from tests.support.candidates import candidates
from tocsin.index.engines.block.building.compiler.form_writer import compile_form
from tocsin.index.engines.block.building.compiler.necessary_sets import MAX_EXACT
from tocsin.index.engines.block.building.compiler.thresholds import unfold_thresholds
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.events.event_block import EventBlock
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.schemas.expression import And, In, Range
from tocsin.schemas.records import Event, Subscription

LEAVES = (
    *("{a} = {v}^{w}", "{a} = {v}^{w}", "{a} in ({v}, 7)^{w}", "{a} in ({v}^{w}, 8^3, 9^0)", "{a} > {v}^{w}"),
    *("{a} in (0, 1, 2, 3, 1{v})^{w}", "{a} contains all ({v}, 7)^{w}", "{a} within (0, 1, {v}, 7)^{w}"),
    *("{a} exists^{w}", "{a} < field(p)^{w}"),
)


def decoded(number, text, threshold, **fields):
    record = {"filter": text, "mode": "threshold", "threshold": threshold} | fields
    return decode_subscription(f"{number:04}", json.dumps(record).encode())


def words(*values):
    return Event({"t": values})


def admitted(matcher, event):
    return candidates(matcher, EventBlock.from_events([event]))[1].tolist()


@pytest.mark.parametrize("size", [1, 2, 3, MAX_EXACT, MAX_EXACT + 1, MAX_EXACT + 3])
def test_every_subset_of_the_words_gets_the_oracles_answer(size):
    rng = random.Random(size)
    texts = [" and ".join(f"t = {i}^{rng.choice(pool)}" for i in range(size)) for pool in ([1], [1, 2], [0.1, 0.7, 9])]
    pairs = product(texts, (1e-9, 0.2, 1 / 3, 0.5, 0.7, 0.8, 1))
    events = [words(*(i for i in range(size) if subset >> i & 1)) for subset in range(1, 2**size)]
    agree(BlockEngine(), [decoded(number, *pair) for number, pair in enumerate(pairs)], events)


def test_other_predicates_with_priorities_scopes_periods_and_event_weights_get_the_oracles_answers():
    rng, population = random.Random(1), []
    for number in range(200):
        leaves = [
            leaf.format(a=rng.choice("pqrst"), v=rng.randrange(2, 7), w=rng.choice((0, 1e-7, 0.5, 1, 1, 4)))
            for leaf in rng.choices(LEAVES, k=rng.choice((1, 2, 3, 5, 12)))
        ]
        fields = rng.choice(({}, {}, {"scope": "p = 1 or not q = 2"}, {"not_before": "1970-01-01T00:00:00.000005Z"}))
        text, threshold = " or ".join([*leaves, "p = 1"]), rng.choice((0.1, 0.5, 0.75, 1))
        population.append(decoded(number, text, threshold, priority=rng.choice((0, 0, -1, 0.5)), **fields))
    agree(BlockEngine(), population, [dense_event(rng) for _ in range(60)])


@pytest.mark.parametrize("threshold", [0.25, 0.5, 0.75])
def test_a_predicate_that_is_never_true_counts_in_the_total_and_admits_no_event(threshold):
    leaves = Range("a", gt=2, lt=1, weight=2.0), In("t", (1,)), In("t", (2,))
    matcher = agree(
        BlockEngine(), [Subscription("s", And(leaves), 0.0, "threshold", threshold)], [words(1), words(1, 2)]
    )
    assert admitted(matcher, words(3)) == []


def test_a_word_that_cannot_reach_the_threshold_alone_makes_no_candidate():
    matcher = opened(
        BlockEngine(), [decoded(0, "t = 'a'^4 and t = 'b'", 0.75), decoded(1, "t = 'a' and t = 'b'", 0.75)]
    )
    assert [admitted(matcher, event) for event in (words("a"), words("b"), words("a", "b"))] == [[0], [], [0, 1]]


def test_a_long_subscription_is_posted_under_its_rarest_words_only():
    common = [f"common{i}" for i in range(8)]
    texts = [[*common[:4], f"x{n}", *common[4:], f"y{n}", f"z{n}"] for n in range(20)]
    population = [decoded(n, " and ".join(f"t = '{word}'" for word in own), 0.8) for n, own in enumerate(texts)]
    matcher = agree(BlockEngine(), population, [words(*common), words(*common, "y3")])
    assert (admitted(matcher, words(*common)), admitted(matcher, words("y3"))) == ([], [3])


def test_subscriptions_that_need_all_of_the_same_words_share_a_posting_whatever_their_weights():
    population = [decoded(n, f"t = 'a'^{10 + n} and t = 'b'^12", 0.9) for n in range(5)]
    assert len(agree(BlockEngine(), population, [words("a"), words("a", "b")]).postings.record_owner) == 1


def test_an_unfolded_form_has_distinct_and_ascending_values():
    text = "a in (true, 2.5, 'x', -1, 256, 1000000) and b = 1^0.000256 and c = 3000000^0.5 and d = 4^0.5"
    form = unfold_thresholds(compile_form([decoded(0, text, 0.6)]), estimate=None)
    assert form.values.to_list() == sorted(set(form.values.to_list()))
