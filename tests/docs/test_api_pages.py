"""The Python examples in the docs run and print what the docs show."""

import ast
import inspect
import re
import runpy
from pathlib import Path

import pytest

import tocsin

ROOT = Path(__file__).parents[2]
REFERENCE = ROOT / "docs" / "api.md"


@pytest.mark.parametrize("page", ["README.md", "docs/python-api.md", "docs/tenants.md", "docs/prices.md"])
def test_each_expression_has_the_value_in_the_comment_below_it(page, tmp_path, monkeypatch):
    source = "".join(re.findall(r"^```python\n(.*?)^```", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL))
    lines, scope, compared = [*source.splitlines(), ""], {}, 0
    with monkeypatch.context() as patch:
        patch.chdir(tmp_path)
        for statement in ast.parse(source).body:
            if lines[statement.end_lineno].startswith("# "):
                assert f"# {eval(ast.unparse(statement), scope)!r}" == lines[statement.end_lineno]
                compared += 1
            else:
                exec(ast.unparse(statement), scope)
    assert compared


def test_the_reference_is_up_to_date():
    generator = runpy.run_path(str(ROOT / "docs" / "api_reference.py"))
    assert REFERENCE.read_text() == generator["page"](), "run `make docs`"


def test_the_reference_has_every_public_name_and_each_method_has_a_docstring():
    listed = re.findall(r"^### `(\w+)`$", REFERENCE.read_text(), re.MULTILINE)
    assert set(tocsin.__all__) - set(listed) == set()
    methods = [one for kind in (tocsin.Matcher, tocsin.Client) for one in inspect.getmembers(kind, inspect.isroutine)]
    assert [name for name, method in methods if not name.startswith("_") and not method.__doc__] == []
