"""Other versions of Spark get a clear message, and a missing hook is reported once."""

import re
from pathlib import Path
from types import SimpleNamespace

import pytest

import tocsin.stream
from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.jvm.spark_versions import parse_version, require_dataframe_version, require_job_version
from tocsin.stream.spark import shims
from tocsin.stream.spark.running_session import CHECKPOINT_MANAGER, open_session


@pytest.mark.parametrize("version", ["4.1.4", "4.4.0", "5.0.0.dev1"])
def test_the_job_names_the_versions_that_it_runs_on(version):
    with pytest.raises(TocsinError, match=rf"Spark 4\.2 to 4\.3, and this is PySpark {version[:3]}.*pip install"):
        require_job_version(parse_version(version))


def test_dataframes_need_only_a_least_version():
    for version in ("4.2.0-amzn-1", "5.0.0"):
        require_dataframe_version(parse_version(version))
    with pytest.raises(TocsinError, match=r"needs Spark 4\.2 or newer, and this is 4\.1\.4"):
        require_dataframe_version(parse_version("4.1.4"))


def test_a_missing_hook_is_reported_once(monkeypatch):
    logged = []
    monkeypatch.setattr(shims, "_reported_losses", set())
    monkeypatch.setattr(shims.LOG, "warning", lambda text, *values: logged.append(text % values))
    monkeypatch.setattr(shims, "connect_gateway", SimpleNamespace)
    assert [shims.set_read_limit(SimpleNamespace(), 100) for _ in range(2)] == [False, False]
    [message] = logged
    assert "job.max_events_per_batch" in message


def test_the_checkpoint_manager_is_chosen_only_if_the_jvm_has_it(spark, monkeypatch):
    found = shims.find_checkpoint_manager()
    assert spark.sparkContext._jvm.java.lang.Class.forName(found).getName() == found
    assert open_session(spark, {}).spark.conf.get(CHECKPOINT_MANAGER) == found
    monkeypatch.setattr(shims, "find_class", lambda _: None)
    monkeypatch.setattr(shims, "_reported_losses", set())
    assert open_session(spark, {}).spark.conf.get(CHECKPOINT_MANAGER, None) is None


def test_no_other_module_uses_private_attributes_of_spark():
    private = re.compile(r"\._(jvm|jsc|jsq|jdf|jsparkSession|active_spark_context)\b|[cC]ontext\._\w|java_gateway\.")
    files = Path(tocsin.stream.__file__).parent.rglob("*.py")
    assert [file.name for file in files if private.search(file.read_text())] == ["shims.py"]
