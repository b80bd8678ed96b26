"""The help shows no type after a flag that takes no value."""

import typer

from tests.support.stream.console import in_process
from tocsin.stream.apps.cli.command_table import app


def paths(command, *path):
    yield path
    for name, inner in getattr(command, "commands", {}).items():
        yield from paths(inner, *path, name)


def test_no_help_shows_a_type_for_a_flag():
    helps = {path: in_process(*path, "--help").stdout for path in paths(typer.main.get_command(app))}
    assert [path for path, text in helps.items() if "<bool>" in text or "--help" not in text] == []
    assert "--serve" in helps["demo",]
    assert "<int>" in helps["listen",]
