"""A library that has dropped a private name loses only the feature that needs it, and the user is told."""

import atexit
import importlib.util
import json
import subprocess
import sys
from types import SimpleNamespace

import pytest
from fastavro import _read_py
from uvicorn.protocols.http import h11_impl

from tocsin.schemas.codecs.avro_schemas import RegistryReaders, bundled_schema, reader_of
from tocsin.schemas.state_errors import DependencyError
from tocsin.stream.apps.cli import main

WITHOUT_ANY = """
import atexit, random, re, sys
import fastavro, lark, uvicorn

for name in ("fastavro._read_py", "fastavro.io.binary_decoder", "uvicorn.protocols.http.h11_impl", "re._parser"):
    sys.modules[name] = None
del atexit._run_exitfuncs

from tocsin import Client, Matcher, ValidationError
from tocsin.index.tools.pattern_examples import pattern_example
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.driver import job
from tocsin.stream.state.startup.config_checks import check_settings

check_settings(load_settings(None, [], {}))
matcher = Matcher()
matcher.add("plain", "text matches 'a.*b[0-9]+'")
print([len(matcher.match({"text": text})) for text in ("a b1", "ab")], pattern_example("a", random.Random()))
try:
    matcher.add("slow", " or ".join(f"text matches '.*[a-m].{{500}}x{n}'" for n in range(9)))
except ValidationError as error:
    print(error.code)
"""


def test_json_and_patterns_work_and_the_limit_on_cost_still_holds():
    done = subprocess.run([sys.executable, "-P", "-c", WITHOUT_ANY], capture_output=True, text=True)
    assert done.stdout.splitlines() == ["[1, 0] None", "subscription.too_costly"], done.stderr
    assert done.stderr.count("re._parser is missing") == 1


@pytest.mark.parametrize(
    "read_data", [None, lambda decoder: None, lambda *_: [None, None]], ids=["gone", "other arguments", "not counting"]
)
def test_only_a_schema_that_needs_the_guarded_reader_fails_and_no_record_is_blamed(monkeypatch, read_data):
    monkeypatch.delitem(sys.modules, "tocsin.schemas.codecs.avro_counting", raising=False)
    monkeypatch.delattr(_read_py, "read_data")
    if read_data is not None:
        monkeypatch.setattr(_read_py, "read_data", read_data, raising=False)
    assert reader_of({"type": "array", "items": "int"}).read(b"\x02\x06\x00", "event") == [3]
    for name in ("event", "subscription", "notification", "event_notification"):
        assert reader_of(bundled_schema(f"{name}.avsc")).name
    text = json.dumps({"type": "array", "items": "null"})
    registered = SimpleNamespace(schema_type="AVRO", schema_str=text, references=())
    with pytest.raises(DependencyError, match="install an earlier fastavro"):
        reader_of(text)
    with pytest.raises(DependencyError, match="install an earlier fastavro"):
        RegistryReaders(SimpleNamespace(get_schema=lambda _: registered)).get(1)


@pytest.mark.parametrize(("owner", "name"), [(h11_impl, "H11Protocol"), (h11_impl.H11Protocol, "on_response_complete")])
def test_the_server_does_not_start_without_its_limits_on_connections(monkeypatch, owner, name):
    monkeypatch.delattr(owner, name)
    spec = importlib.util.find_spec("tocsin.stream.apps.server.server")
    with pytest.raises(DependencyError, match=f"{name}.*install an earlier Uvicorn"):
        spec.loader.exec_module(importlib.util.module_from_spec(spec))


def test_the_job_leaves_its_exit_to_a_python_that_cannot_run_the_handlers_early(monkeypatch, caplog):
    monkeypatch.delattr(atexit, "_run_exitfuncs")
    main._exit_without_finalizing(3)
    assert "lacks atexit._run_exitfuncs" in caplog.text
