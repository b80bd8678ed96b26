"""The traps of lazy imports and deferred annotations, which neither ruff nor mypy finds."""

import ast
import subprocess
import sys
from functools import cache
from pathlib import Path

ROOT = Path(__file__).parents[1]
PACKAGES = ("schemas", "index", "stream")

IMPORT_ALL = """
import sys
from importlib import import_module
from tocsin.stream.base.common.lazy_imports import resolve_lazy_imports

modules = list(map(import_module, sys.argv[1:]))
assert not {"py4j", "pyspark"} & sys.modules.keys(), "a module has loaded Spark, perhaps for a field's annotation"
for module in modules:
    resolve_lazy_imports(module)
"""


@cache
def parse_sources():
    files = sorted(file for package in PACKAGES for file in (ROOT / package).rglob("[!.]*.py"))
    return {file.relative_to(ROOT): ast.parse(file.read_bytes()) for file in files}


def find_shadowed_names(owner):
    members, annotations = set(), []
    for member in owner.body:
        if isinstance(member, ast.AnnAssign):
            members.add(member.target.id)
            annotations.append(member.annotation)
        elif isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef):
            members.add(member.name)
            annotations.append(member.returns)
            annotations += [node.annotation for node in ast.walk(member.args) if isinstance(node, ast.arg)]
    nodes = (*ast.walk(annotation) for annotation in annotations if annotation is not None)
    return members & {node.id for node in nodes if isinstance(node, ast.Name)}


def test_no_annotation_names_a_member_of_its_class():
    """In ``spool: spool.Plan``, Python takes the field for the module, and msgspec fails at its first conversion."""
    shadowed = [
        f"{file}: {node.name}.{name}"
        for file, tree in parse_sources().items()
        for node in ast.walk(tree)
        if isinstance(node, ast.ClassDef)
        for name in find_shadowed_names(node)
    ]
    assert shadowed == []


def test_no_module_with_kernels_has_a_lazy_import():
    """A name is lazy only if its module is not loaded yet, so a kernel would fail after some orders of import."""

    def has_kernels(tree):
        decorators = {*map(ast.unparse, getattr(node, "decorator_list", ())) for node in tree.body}
        return not decorators.isdisjoint({"kernel", "inlined"})

    with_kernels = {file: tree for file, tree in parse_sources().items() if has_kernels(tree)}
    assert len(with_kernels) > 50
    assert [file for file, tree in with_kernels.items() if any(getattr(s, "is_lazy", 0) for s in tree.body)] == []


def test_only_the_dataframes_load_spark_and_every_lazy_import_resolves():
    files = [file for file in parse_sources() if "dataframes" not in file.parts and not file.name.startswith("__")]
    modules = ["tocsin", *(".".join(("tocsin", *file.with_suffix("").parts)) for file in files)]
    done = subprocess.run([sys.executable, "-P", "-c", IMPORT_ALL, *modules], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
