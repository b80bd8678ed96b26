"""Policies read numbers in text through ``to_number``, and integers beyond 64 bits exactly."""

import itertools
import random

import pytest

from tests.support.index.alert_pair import Both, at
from tests.support.seeds import seeds
from tocsin import Matcher
from tocsin.schemas.alerts import parse_policy

COIN = 10**18
SUM = {"over": 10, "within": "1h"}


def firing(policy, values, at_once, name="c"):
    """Return the positions of the values that notify, on which the matcher and the oracle agree."""
    both, events = Both(), [{name: value} if not isinstance(value, dict) else value for value in values]
    both.put("s", {"filter": "k not exists", "alert": policy})
    minutes = list(range(len(events)))
    alerts = [
        alert
        for start in range(0, len(events), at_once)
        for alert in both.notify(events[start : start + at_once], minutes[start : start + at_once])
    ]
    return [round(alert.time.timestamp() / 60) for alert in alerts]


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("at_once", [1, 10])
@pytest.mark.parametrize(
    ("policy", "values", "wanted"),
    [
        ({"changed": "to_number(c)"}, ["100.0", "100.00", 100, " 1e2", "100.01"], [4]),
        ({"changed": "to_number(c)", "by": "5%"}, ["100.00", "102.00", "105.00"], [2]),
        ({"changed": "TO_NUMBER( c )", "by": "-0.1"}, ["0.3", "0.21", "0.2"], [2]),
        ({"sum": 'to_number("c")', **SUM}, ["6.500", "3.500", "0.001"], [2]),
        ({"sum": "to_number(`c`)", **SUM, "over": 0.3}, ["0.1", 0.2, ["1e-9", "0.000000001"]], [2]),
        ({"changed": "c"}, ["100.0", "100.00"], [1]),
        ({"changed": "c", "by": "5%"}, [20 * COIN, 21 * COIN - 10**6, 21 * COIN], [2]),
        ({"changed": "c", "by": 1000}, [120 * COIN, 120 * COIN + 1, 120 * COIN + 999, 120 * COIN + 1000], [3]),
        ({"changed": "c", "by": "-1"}, [2**70, 2**70, 2**70 - 1, -(2**70), -(2**70) - 1], [2, 3, 4]),
        ({"changed": "c", "by": 100 * COIN}, [9 * COIN, 108 * COIN, 109 * COIN, 10**400], [2, 3]),
        ({"count": 2, "distinct": "c", "within": "1h"}, [2**70, 2**70, str(2**70), 2**70 + 1], [3]),
    ],
)
def test_a_policy_notifies_at_these_values(policy, values, wanted, at_once):
    assert firing(policy, values, at_once) == wanted


@pytest.mark.filterwarnings("ignore::RuntimeWarning")
@pytest.mark.parametrize("at_once", [1, 10])
def test_an_attribute_that_is_named_like_the_call_is_read_as_before(at_once):
    named = [{"to_number(c)": value, "c": "1"} for value in ("5.0", "5.00", 20)]
    assert firing({"changed": "to_number(c)"}, [*named, {"c": "20.0"}, {"c": "21"}], at_once) == [1, 2, 4]
    assert firing({"sum": "to_number(c)", **SUM}, [*named, {"c": "11"}], at_once) == [2, 3]


@pytest.mark.parametrize("policy", [{"changed": "to_number(c)"}, {"changed": "to_number(c)", "by": 1}])
def test_text_that_is_no_number_is_ignored_with_a_warning(policy):
    with pytest.warns(RuntimeWarning, match="ignored 1 match .* to_number reads only digits"):
        assert firing(policy, ["5", "n/a", {}, "5.0", "7"], 10) == [4]


@pytest.mark.parametrize("name", ["c", "a.b", "last price", "$headers.x"])
@pytest.mark.parametrize(("option", "others"), [("changed", {"by": 5}), ("sum", SUM)])
def test_the_advice_for_text_works(name, option, others):
    with pytest.warns(RuntimeWarning, match="ignored 2 matches") as caught:
        assert firing({option: name, **others}, ["1", "20"], 10, name) == []
    advised = str(caught.pop(RuntimeWarning).message).split('"')[1]
    assert parse_policy({option: advised, **others}).attributes == (name,)
    assert firing({option: advised, **others}, ["1", "20"], 10, name) == [1]


def test_a_saved_matcher_keeps_a_converted_reference(tmp_path):
    matcher = Matcher()
    matcher.add("s", "k = 1", alert={"changed": "to_number(c)", "by": "5%"})
    matcher.notify([{"k": 1, "c": "100.50"}], [at(0)])
    matcher.save(tmp_path)
    ((alert,),) = Matcher.load(tmp_path).notify([{"k": 1, "c": "110"}], [at(1)])
    assert alert.reference == {"to_number(c)": [100.5]}


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("seed", seeds(2, 10))
def test_any_values_give_the_oracles_alerts(seed):
    rng, both = random.Random(seed), Both()
    rules = [{}, {"by": 1}, {"by": "+1000"}, {"by": "-5%"}]
    policies = [{"changed": name, **rule} for name in ("c", "to_number(c)") for rule in rules]
    policies += [{"sum": name, "over": COIN, "within": "9m"} for name in ("c", "to_number(c)")]
    for number, policy in enumerate([*policies, {"count": 3, "distinct": "c", "within": "9m"}]):
        # An alert's total is a float if it has a fraction, so sums get the key whose numbers are whole.
        both.put(
            f"s{number:02}", {"filter": "k = 0" if "sum" in policy else "k exists", "alert": {"per": "k", **policy}}
        )
    whole = 0, 1, -2, COIN, 2**63 - 1, 2**63, 19 * COIN, 20 * COIN, 20 * COIN + 1, -20 * COIN, 10**40
    values = *whole, *map(str, whole), "1e999", "", "x", True, None, [1, "1.0"], ["2", "x"], [2**70, 2**71]
    names, minutes = ["c"] * 9 + ["to_number(c)"], itertools.count()
    for size in (1, 1, 1, 1, 7, 200):
        keys = [rng.randrange(2) for _ in range(size)]
        events = [{"k": k, rng.choice(names): rng.choice(values + (1.5, "1.50", 0.1) * 2 * k)} for k in keys]
        both.notify(events, [next(minutes) for _ in events])
    assert both.oracle.ignored_events("s04") > 0
