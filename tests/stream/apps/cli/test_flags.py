"""The help shows no type after a flag that takes no value."""

import pytest

from tests.support.stream.console import in_process


@pytest.mark.parametrize(
    ("command", "shown"), [("", "--version"), ("index", "--help"), ("demo", "--serve"), ("index gc", "--config")]
)
def test_the_help_shows_no_type_for_a_flag(command, shown):
    text = in_process(*command.split(), "--help").stdout
    assert shown in text
    assert "<bool>" not in text
