"""The rule accepts exactly one ranking of an event's matches."""

from itertools import product

import pytest

from tocsin.index.tools.result_rule import Match, ranking_violation, score_violation

ORACLE = {b"b": Match(b"b", 2), b"a": Match(b"a", 1), b"c": Match(b"c", 1), b"d": None}


@pytest.mark.parametrize("top", [0, 1, 2, 3, 4])
def test_only_the_oracles_ranking_has_no_violation(top):
    def is_accepted(ranking):
        places = {id_: [at for at, match in enumerate(ranking) if match.id == id_] for id_ in ORACLE}
        return not any(ranking_violation(expected, places[id_], ranking, top) for id_, expected in ORACLE.items())

    right = tuple(filter(None, ORACLE.values()))
    entries = [*right, Match(b"d", 1), Match(b"a", 2)]
    rankings = (ranking for size in range(5) for ranking in product(entries, repeat=size))
    assert list(filter(is_accepted, rankings)) == [right[: top or None]]


def test_a_policy_gets_each_match_once_with_its_score():
    assert [scores for scores in ([], [1], [2], [1, 1]) if not score_violation(Match(b"a", 1), scores)] == [[1]]
