"""A failed split pass is repeated whole, and splitting is blamed only if that succeeds."""

from types import SimpleNamespace

import pytest

from tocsin.stream.base.common.offsets import SourceTopics
from tocsin.stream.commit.progress import IndexProgress
from tocsin.stream.queries.batch_size import BatchSize
from tocsin.stream.queries.match_passes import MatchPasses
from tocsin.stream.queries.tuner import Tuner


def run(log, whole_fails):
    class Passes(MatchPasses):
        def _read_whole(self):
            return None

        def _plan(self, finish, frame):
            if self.pieces or whole_fails:
                raise RuntimeError("Some data may have been lost")
            return SimpleNamespace(toArrow=lambda: SimpleNamespace(to_batches=list))

    query = SimpleNamespace(progress=IndexProgress(0, {}), say=log.append)
    tuner = Tuner(SourceTopics.of("events"), BatchSize(), log.append, always_shuffles=True)
    return list(Passes(query, None, 0, {}, None, None, tuner, pieces=2).each(print))


def test_a_loss_to_retention_gets_no_advice_on_splitting():
    with pytest.raises(RuntimeError, match="may have been lost"):
        run(log := [], whole_fails=True)
    assert ["split_partitions" in line for line in log] == [False]


def test_the_advice_follows_a_whole_pass_that_succeeds():
    assert run(log := [], whole_fails=False) == [[]]
    assert ["split_partitions" in line for line in log] == [False, True]
