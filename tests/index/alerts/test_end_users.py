"""What a notifier with several rules for each user is told."""

import pytest

from tocsin import AmbiguousQueryWarning, Matcher
from tocsin.index.tools.attribute_problems import find_attribute_problems
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.filters.parser import parse_filter

pytestmark = pytest.mark.filterwarnings("error::tocsin.AmbiguousQueryWarning")

ONCE = {"cooldown": "1h"}
NOTE = b'{"tags": [["p", "k1"], ["e", "k2"]]}'


def with_rules(*users):
    """The first rule has a policy, and the highest score."""
    matcher = Matcher()
    for number, user in enumerate(users):
        matcher.add(f"s{number}", "x = 1", labels={"user": user}, priority=-number, alert=None if number else ONCE)
    return matcher


def test_a_policy_neither_takes_nor_loses_a_place_in_an_explanation():
    matcher = with_rules("a", "a", "a")
    found = [matcher.explain(f"s{number}", {"x": 1}, group_by="user") for number in range(3)]
    assert [(one.rank, one.displaced_by) for one in found] == [(None, None), (1, None), (None, "s1")]


def test_only_an_alert_that_exceeds_its_groups_limit_gives_a_warning():
    assert len(with_rules("a", "b").notify([{"x": 1}], group_by="user")[0]) == 2
    assert len(with_rules("a", "a").notify([{"x": 1}], group_by="user", group_limit=2)[0]) == 2
    with pytest.warns(AmbiguousQueryWarning, match="group_by does not limit the alerts.*with or"):
        with_rules("a", "a").notify([{"x": 1}], group_by="user")


@pytest.mark.parametrize(
    ("condition", "has_hint"),
    [("@ = 'p' and @ = 'k1'", True), ("@ contains all ('e', 'k2')", True), ("@ = 'k1'", False), ("@ = 'z'", False)],
)
@pytest.mark.filterwarnings("ignore::tocsin.AmbiguousQueryWarning")
def test_a_condition_on_whole_pairs_gets_a_hint(condition, has_hint):
    matcher, text = Matcher(), f"any tags where ({condition})"
    matcher.add("s", text)
    hints = [one.hint or "" for one in matcher.explain("s", NOTE).predicates]
    problems = [one.message for one in find_attribute_problems(parse_filter(text), [decode_event(NOTE)])]
    assert ["inner arrays" in "".join(said) for said in (hints, problems)] == [has_hint] * 2
