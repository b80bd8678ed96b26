"""A module that cannot be loaded stops the job with its name. It never turns a valid record into a dead letter."""

import ast
import json
import subprocess
import sys
import zoneinfo
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.support.stream.binary_decodings import event_of, plain, register  # noqa: F401 (a fixture)
from tests.support.stream.worker_records import absorb_task, records
from tests.support.stream.worker_tasks import letters
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.segments.content import with_forms
from tocsin.index.segments.stored_subscriptions import StoredSubscriptions
from tocsin.schemas.codecs import avro_guards
from tocsin.schemas.codecs.avro_schemas import RegistryReaders
from tocsin.schemas.errors import ValidationError
from tocsin.schemas.functions import instants, stems
from tocsin.schemas.state_errors import DependencyError
from tocsin.stream.records.decoding import Decoding, guard_decoder, subscription_decoder
from tocsin.stream.tasks import rows
from tocsin.stream.workers.indexer import index_records

ROOT = Path(__file__).parents[3]

FAILURES = [
    "import missing_library",
    "raise ImportError('undefined symbol')",
    "raise ValueError('size changed')",
    "raise ValueError('size changed') from None",
    "raise ValueError('size changed') from KeyError()",
    "]",
]


@pytest.fixture(params=FAILURES)
def broken(request, tmp_path, monkeypatch):
    """A function that is the first to use a lazy name, whose module fails."""
    (tmp_path / "broken_library.py").write_text(request.param)
    monkeypatch.syspath_prepend(tmp_path)
    names = {"__name__": "user_of_the_library"}
    exec("lazy from broken_library import work\ndef call(*_, **__): return work()", names)
    return names["call"]


def decode(filter_):
    return subscription_decoder(Decoding())("s", json.dumps({"filter": filter_}).encode())


def test_the_guard_passes_a_failed_import(broken):
    with pytest.raises(DependencyError, match=r"cannot be loaded \(\w+Error: .*install Tocsin"):
        guard_decoder(broken)()


def test_the_avro_reader_does_not_blame_the_record(broken, monkeypatch):
    monkeypatch.setattr(avro_guards, "schemaless_reader", broken)
    with pytest.raises(DependencyError):
        event_of(plain({"type": "record", "name": "E", "fields": [{"name": "a", "type": "int"}]}), b"\x02")


def test_the_registry_does_not_count_as_unavailable(broken):
    with pytest.raises(DependencyError):
        RegistryReaders(SimpleNamespace(get_schema=broken)).get(1)


def test_a_build_rejects_no_subscription(broken, monkeypatch, tmp_path):
    def build(self, subscriptions, *more, build=BlockEngine.build):
        return broken() if any(one.id == "rare" for one in subscriptions) else build(self, subscriptions, *more)

    monkeypatch.setattr(BlockEngine, "build", build)
    given = records((b"plain", {"filter": "a = 1"}), (b"rare", {"filter": "a = 2"}))
    answers = list(index_records(absorb_task(tmp_path), iter([given])))
    [failure] = rows.values_of(answers, rows.Kind.FAILED)
    assert b"cannot be loaded" in failure
    assert letters(answers) == []


@pytest.mark.parametrize("module", ["filters.cached_parser", "imports.bool_queries", "imports.pattern_cache"])
def test_the_decoder_of_subscriptions_fails_before_it_sees_a_record(module):
    program = (
        f"import sys; sys.modules['tocsin.schemas.{module}'] = None\n"
        "from tocsin.stream.records.decoding import Decoding, subscription_decoder\n"
        "subscription_decoder(Decoding())"
    )
    done = subprocess.run([sys.executable, "-P", "-c", program], capture_output=True, text=True)
    assert done.stderr.splitlines()[-1].startswith(f"ModuleNotFoundError: import of tocsin.schemas.{module} halted")


@pytest.fixture(params=[*FAILURES, "has_no_version = True"])
def damaged_stemmer(request, tmp_path, monkeypatch):
    (tmp_path / "Stemmer.py").write_text(request.param)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(stems, "_package", stems._package.__wrapped__)
    sound = sys.modules.pop("Stemmer", None)
    yield
    sys.modules.pop("Stemmer", None)
    if sound is not None:
        sys.modules["Stemmer"] = sound


def test_a_damaged_stemmer_is_not_taken_for_a_missing_extra(damaged_stemmer):
    with pytest.raises(DependencyError, match="PyStemmer cannot be loaded"):
        decode("stem(with_a_damaged_stemmer, 'english') = 'run'")


def test_a_damaged_stemmer_does_not_keep_other_subscriptions_from_merging(damaged_stemmer):
    stored = replace(StoredSubscriptions.of([decode("a = 1")]), may_stem=False)  # as a segment has them
    assert with_forms(BlockEngine(), stored).form is not None


def test_a_damaged_time_zone_is_not_taken_for_a_bug(tmp_path, request):
    (tmp_path / "Europe").mkdir()
    (tmp_path / "Europe" / "Chisinau").write_bytes(b"TZif")
    instants.zone_names()
    instants.find_zone.cache_clear()
    zoneinfo.ZoneInfo.clear_cache(only_keys=["Europe/Chisinau"])
    request.addfinalizer(partial(zoneinfo.reset_tzpath, zoneinfo.TZPATH))
    zoneinfo.reset_tzpath([tmp_path])
    with pytest.raises(DependencyError, match="Europe/Chisinau cannot be loaded"):
        decode("hour(with_a_damaged_zone, 'Europe/Chisinau') = 7")


def test_every_name_of_a_time_zone_loads():
    """Otherwise a record could stop the job."""
    assert all(map(instants.find_zone, instants.zone_names()))


def test_missing_time_zones_are_not_taken_for_an_unknown_zone(monkeypatch):
    monkeypatch.setattr(instants, "available_timezones", set)
    monkeypatch.setattr(instants, "zone_names", instants.zone_names.__wrapped__)
    instants.find_zone.cache_clear()
    with pytest.raises(DependencyError, match="tzdata"):
        decode("hour(without_time_zones, 'Europe/Vaduz') = 7")


def test_a_damaged_standard_file_of_protobuf_is_not_taken_for_an_unknown_one(register, monkeypatch):  # noqa: F811
    def decode_with(file):
        how, prefix = register(f'dependency: "google/api/{file}.proto" message_type {{ name: "Empty" }}')
        return event_of(how, prefix + b"\0")

    with pytest.raises(ValidationError, match="not a standard file"):
        decode_with("unknown")
    monkeypatch.delitem(sys.modules, "google.api.service_pb2", raising=False)
    monkeypatch.setitem(sys.modules, "google.api.auth_pb2", None)
    monkeypatch.delattr("google.api.auth_pb2", raising=False)
    with pytest.raises(DependencyError, match="auth_pb2"):
        decode_with("service")


def test_every_broad_handler_of_the_codecs_and_importers_asks_whom_to_blame():
    careless = [
        f"{file.relative_to(ROOT)}:{node.lineno}"
        for file in (ROOT / "schemas").rglob("[!.]*.py")
        if file.name not in ("blame.py", "pipelines.py")  # neither rejects a record
        for node in ast.walk(ast.parse(file.read_bytes()))
        if isinstance(node, ast.ExceptHandler)
        and ast.unparse(node.type) == "Exception"
        and not ast.unparse(node.body[0]).startswith("raise_unless_bad_input(")
    ]
    assert careless == []
