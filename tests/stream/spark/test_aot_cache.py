"""The AOT cache is used if it is intact and fits, and is never required."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from typer.testing import CliRunner

from tests.support.damage import damage, each_damage
from tocsin.schemas.errors import TocsinError
from tocsin.stream.apps.cli import compile as command
from tocsin.stream.apps.cli.command_table import app
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.base.jvm.aot_cache import OPTIONS, AotCache
from tocsin.stream.base.jvm.java import java_executable
from tocsin.stream.base.jvm.spark_home import spark_home
from tocsin.stream.spark import session
from tocsin.stream.spark.aot_launch import INCUBATOR, cache_for, is_accepted, java_command
from tocsin.stream.spark.connector import SOURCE

LAUNCH = """
import sys
sys.prefix = sys.argv[1]
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.spark import session

cache = session.cache_for([*session.missing_jars(load_settings()), session.file_system_jar()], {})
with cache.replacing() as file:
    file.write_bytes(b"another Java's")
gateway = session.JvmLaunch(load_settings()).take_gateway()
print(gateway.jvm.java.lang.Math.max(1, 2))
gateway.proc.kill()
"""


@pytest.fixture
def cache(monkeypatch, tmp_path):
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    monkeypatch.setenv("TOCSIN_CACHE_DIR", str(tmp_path / "cache"))
    (tmp_path / "spark" / "jars").mkdir(parents=True)
    for jar in ("spark/jars/core.jar", "connector.jar"):
        (tmp_path / jar).touch()
    return AotCache(tmp_path / "spark", [tmp_path / "connector.jar"])


def store(cache, content=b"classes and profiles"):
    with cache.replacing() as file:
        file.write_bytes(content)
    return cache.find(pytest.fail)


@each_damage
def test_a_damaged_cache_is_left_out_with_one_line(cache, kind):
    file = store(cache)
    damage(file, kind)
    lines = []
    assert cache.find(lines.append) is None
    (line,) = lines
    assert str(file) in line
    assert store(cache).read_bytes() == b"classes and profiles"


@pytest.mark.parametrize("jar", ["spark/jars/core.jar", "spark/jars/added.jar", "connector.jar"])
def test_a_cache_of_other_jars_is_not_found_and_the_next_one_replaces_it(cache, tmp_path, jar):
    stale = store(cache)
    (tmp_path / jar).touch()
    os.utime(tmp_path / jar, (0, 0))
    assert cache.files() == []
    assert [store(cache)] == list(stale.parent.glob("*.aot")) != [stale]


def test_a_failed_training_keeps_the_earlier_cache_and_leaves_nothing(cache):
    file = store(cache)
    before = set(file.parent.iterdir())
    with pytest.raises(KeyboardInterrupt), cache.replacing() as fresh:  # noqa: PT012
        fresh.write_bytes(b"half")
        raise KeyboardInterrupt
    assert set(file.parent.iterdir()) == before


def test_only_one_training_runs_at_a_time(cache):
    with cache.replacing() as file:
        with pytest.raises(TocsinError, match="another training"):
            store(cache)
        file.write_bytes(b"the first")
    assert cache.find(pytest.fail).read_bytes() == b"the first"


def test_the_cache_of_a_read_only_installation_is_in_the_users_folder(cache, tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "prefix", str(tmp_path / "missing"))  # even root cannot write there
    assert store(cache).is_relative_to(tmp_path / "cache")


def test_only_the_spark_and_the_connector_of_a_training_have_a_cache(tmp_path):
    connector = Path(f"{SOURCE}-4.jar")
    assert cache_for([connector, Path("tocsin-token-handler-1.jar")], {}).jars == [connector]
    assert cache_for([connector], {"SPARK_HOME": str(spark_home())}) is not None
    assert cache_for([connector], {"SPARK_CONF_DIR": str(tmp_path)}) is None
    assert cache_for([], {}) is None
    (tmp_path / "jars").symlink_to(spark_home() / "jars")
    assert cache_for([connector], {"SPARK_HOME": str(tmp_path)}) is None


@pytest.mark.slow
def test_the_trained_jars_are_in_one_order_on_any_host_and_precede_those_of_a_cluster(tmp_path, monkeypatch):
    monkeypatch.setenv("HADOOP_CONF_DIR", str(tmp_path))
    cache = AotCache(spark_home(), [Path("connector.jar")])
    submit = ["spark-submit", "--conf", f"spark.driver.extraLibraryPath={tmp_path}", "pyspark-shell"]
    words = java_command(cache, ["-Dadded"], submit)
    assert words[0] == "env"
    assert Path(words[words.index(OPTIONS[0]) - 1]).name == "java"
    assert INCUBATOR not in words
    jars = sorted(spark_home().glob("jars/*.jar"))
    class_path = os.pathsep.join([*map(str, jars), "connector.jar", f"{tmp_path}/"])
    assert words[words.index("-cp") + 1].endswith(class_path)


@pytest.mark.slow
def test_an_intact_file_that_java_rejects_does_not_count_as_trained(tmp_path):
    (file := tmp_path / "spark.aot").write_bytes(b"another Java's")
    assert not is_accepted(AotCache(spark_home(), []), file)


@pytest.mark.slow
def test_a_jvm_that_rejects_its_cache_is_launched_again_without_it(tmp_path):
    done = subprocess.run([sys.executable, "-c", LAUNCH, tmp_path], cwd=tmp_path, capture_output=True, text=True)
    assert done.stdout == "2\n", done.stderr
    assert (tmp_path / "tocsin-data" / "spark.log").read_text().count("Java cannot use the AOT cache") == 1
    assert "Unable to use AOT cache" in (tmp_path / "tocsin-data" / "spark.log.output").read_text()


@pytest.mark.slow
def test_a_cache_has_no_machine_code_so_it_can_move_to_another_processor(tmp_path):
    def code_bytes(*options):
        java = [java_executable(), *options, f"-XX:AOTConfiguration={tmp_path / 'recording'}"]
        subprocess.run([*java, "-XX:AOTMode=record", "--list-modules"], capture_output=True, check=True)
        create = ["-XX:AOTMode=create", f"-XX:AOTCache={tmp_path / 'cache'}", "-Xlog:aot"]
        printed = subprocess.run([*java, *create], capture_output=True, text=True, check=True).stdout
        return int(re.search(r"region \(ac\) \d+: +(\d+) bytes", printed)[1])

    assert code_bytes(*OPTIONS) == 0
    assert code_bytes("-XX:+UnlockDiagnosticVMOptions", "-XX:+AOTAdapterCaching") > 0


def test_a_failed_training_is_only_a_warning_of_the_command(monkeypatch, tmp_path):
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    (tmp_path / "share").touch()
    result = CliRunner().invoke(app, ["compile"])
    assert result.exit_code == 0
    assert "without an AOT cache: cannot write" in result.stderr
    assert CliRunner().invoke(app, ["compile", "--kernels-only"]).output == ""


def test_without_java_the_command_only_compiles(monkeypatch):
    def fail():
        raise TocsinError("no Java")

    monkeypatch.setattr(AotCache, "files", pytest.fail)
    monkeypatch.setattr(command, "java_home", fail)
    result = CliRunner().invoke(app, ["compile"])
    assert (result.exit_code, result.output) == (0, "")


@pytest.mark.parametrize(("is_continuous", "level"), [(False, "1"), (True, "4")])
def test_only_a_continuous_job_gets_the_optimizing_compiler(tmp_path, monkeypatch, is_continuous, level):
    monkeypatch.setattr(session, "set_environment", lambda _: None)
    for own, last in ([], level), (["spark.spark.driver.extraJavaOptions=-XX:TieredStopAtLevel=2"], "2"):
        options = session._configure(load_settings(None, own), tmp_path, is_continuous, []).get(session.JAVA_OPTIONS)
        assert re.findall(r"TieredStopAtLevel=(\d)", options)[-1] == last
