"""The check of growth reports a cost that is too high or grows too fast, and a child that aborts or logs."""

import os
import sys

import pytest

from tests.fuzz import costly, growth
from tests.fuzz.growth import NOISE, Cost, judge
from tocsin.index.api.warm_up.steps import warm_up
from tocsin.schemas.limits import DEFAULT_LIMITS

needs_linux = pytest.mark.skipif(sys.platform != "linux", reason="reads the peak memory from /proc")


def test_only_a_linear_cost_within_the_bounds_passes():
    assert judge(Cost(1, 50), Cost(4.5, 220), NOISE) is None
    assert "grows from 0.3 s" in judge(Cost(0.3, 5), Cost(4.8, 20), NOISE)
    assert "grows from" in judge(Cost(0.1, 20), Cost(0.4, 320), NOISE)
    assert "it costs 11.0 s" in judge(Cost(3, 5), Cost(11, 20), NOISE)
    assert "600 MB" in judge(Cost(1, 150), Cost(4, 600), NOISE)


@needs_linux
@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
@pytest.mark.parametrize("fault", [lambda: os._exit(134), lambda: os.write(2, b"a line of RE2")], ids=["exit", "log"])
def test_a_child_that_aborts_or_logs_is_a_failure(fault, monkeypatch):
    monkeypatch.setattr(growth, "decode_subscription", lambda *_: fault())
    with pytest.raises(growth.Failure, match=r"exit code 134|a line of RE2"):
        growth.measure(b"{}", b"{}")


@pytest.mark.exhaustive
@needs_linux
@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_the_largest_record_of_each_family_needs_bounded_memory():
    warm_up()
    for name in costly.FAMILIES:
        records = costly.build(name, costly.largest_count(name, DEFAULT_LIMITS.record_bytes))
        assert growth.measure(*records).megabytes < growth.MAX_MEGABYTES, name
