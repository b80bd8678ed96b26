"""The job's log and ``tocsin subscriptions get`` name a policy's attribute that the matches lack."""

import pytest

from tocsin.schemas.validation.policy_warnings import describe_misspelt_name
from tocsin.stream.apps.cli.client.subscriptions import _warn_of_unused_matches


def test_only_a_nearly_equal_name_is_proposed():
    assert describe_misspelt_name("gerät", ["temp", "Gerät"]).endswith("did you mean 'Gerät'?")
    assert describe_misspelt_name("host", ["port", "cost"]) is None


@pytest.mark.parametrize(
    ("policy", "names"),
    [
        ({"per": ["gerät", "site"], "on_change": True}, "'gerät' or 'site'"),
        ({"per": ["sku"], "changed": "prize"}, "'prize'"),
        ({"per": ["sku"], "cooldown": "1m"}, ""),
    ],
)
def test_the_attributes_without_which_a_policy_skips_a_match_are_named(policy, names, capsys):
    _warn_of_unused_matches(policy)
    assert capsys.readouterr().err.partition("they lack ")[2].partition(". ")[0] == names
