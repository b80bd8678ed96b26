"""No pattern of the source has the possessive repeat of a plain group, which Python before 3.11.5 mishandles.

There, a repetition that fails midway keeps the text that it has read. An atomic group gives the text back on every
release, so write ``(?>…)*+``. ``(?>(?:…)*)`` is right too, but takes memory for each repetition.
"""

import ast
import re
from importlib import import_module
from pathlib import Path

import pytest

pytestmark = pytest.mark.core

ROOT = Path(__file__).parent.parent
POSSESSIVE = r"(?:[*+?]|\{[0-9,]+\})\+"
TOKEN = re.compile(rf"\\.|\[\^?\]?(?:\\.|[^]\\])*\]|\((?:\?>)?|\)(?:{POSSESSIVE})?", re.DOTALL)


def has_faulty_repeat(pattern):
    opened = []
    for token in TOKEN.findall(pattern):
        if token.startswith("("):
            opened.append(token)
        elif token.startswith(")"):
            opening = opened.pop() if opened else None
            if token != ")" and opening != "(?>":
                return True
    return False


def render(node, constants):
    """Return the text of a string literal. A field of an f-string that is no constant counts as a plain group."""
    if isinstance(node, ast.JoinedStr):
        return "".join(render(part, constants) for part in node.values)
    if isinstance(node, ast.FormattedValue):
        return str(constants.get(ast.unparse(node.value), "(?:x)"))
    return node.value.decode("latin-1") if isinstance(node.value, bytes) else str(node.value)


def find_strings(node):
    if isinstance(node, ast.JoinedStr | ast.Constant):
        yield node
    else:
        for child in ast.iter_child_nodes(node):
            yield from find_strings(child)


def find_faulty_lines(source, constants):
    return [node.lineno for node in find_strings(ast.parse(source)) if has_faulty_repeat(render(node, constants))]


@pytest.mark.parametrize(
    ("source", "faulty"),
    [
        (r'r"\w*+(?:\.\w++)*+"', True),
        (r'rb"(a[)]b)?+"', True),
        ('rf"(?:{item}){{15,}}+"', True),
        ('f"{PLAIN}++"', True),
        ('f"{ATOMIC}++"', False),
        (r'r"\w*+(?>\.(?:a|b))*+"', False),
        (r'r"\)*+[)]++(?:ab)*"', False),
    ],
)
def test_the_search_finds_the_faulty_form(source, faulty):
    assert bool(find_faulty_lines(source, {"PLAIN": "(?:ab)", "ATOMIC": "(?>ab)"})) is faulty


def test_no_module_has_the_faulty_form():
    faulty = []
    for package in ("schemas", "index", "stream", "benchmarks", "deploy", "examples", "src"):
        for path in (ROOT / package).rglob("*.py"):
            source = path.read_text()
            lines = source.splitlines()
            only_regex = "import regex" in lines and "import re" not in lines  # that package has its own engine
            if only_regex or not re.search(POSSESSIVE, source):
                continue
            name = path.relative_to(ROOT)
            constants = {}
            if package in ("schemas", "index", "stream"):
                constants = vars(import_module(".".join(("tocsin", *name.with_suffix("").parts))))
            faulty += [f"{name}:{line}" for line in find_faulty_lines(source, constants)]
    assert faulty == []


def test_the_grammar_does_not_have_the_faulty_form():
    lines = (ROOT / "schemas/filters/filter.lark").read_text().splitlines()
    assert [line for line in lines if has_faulty_repeat(line)] == []
