"""The job uses the Kafka connector that the platform has, and downloads only what is missing."""

import os
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pyspark
import pytest

from tests.e2e.cluster import TWO_EXECUTORS, StandaloneCluster
from tests.e2e.untidy_machine import AWKWARD
from tocsin.index.primitives.jit.marker import is_marked
from tocsin.index.segments.storage.cache_folder import CACHE_VARIABLE
from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.base.jvm.file_system import FILE_SYSTEM
from tocsin.stream.base.jvm.jars import connector_jars
from tocsin.stream.spark import connector
from tocsin.stream.spark.connector import missing_jars
from tocsin.stream.spark.environment import spark_environment
from tocsin.stream.spark.worker_check import ARCHIVE_PREFIX

pytestmark = pytest.mark.slow

CALLBACK = "kafka.client.oauth_cb=tokens:fetch"


def missing(*overrides):
    return missing_jars(load_settings(None, overrides, {}))


@pytest.fixture
def jars():
    """The connector's jars in Tocsin's usual cache. The first has the Kafka source."""
    return connector_jars()


@pytest.fixture
def empty_cache(jars, monkeypatch, tmp_path):
    """Another cache, so that ``jars`` count as the platform's. Spark's launcher could take no jar from it."""
    monkeypatch.setenv(CACHE_VARIABLE, str(tmp_path / "cache [a,b]"))
    return tmp_path / "cache [a,b]"


@pytest.fixture
def before_launch(monkeypatch):
    """Hide the JVM that another test may have left in this process."""
    monkeypatch.setattr(connector, "has_jvm", lambda: False)


def test_a_configured_connector_needs_no_download(jars, empty_cache, before_launch):
    for setting in (
        f"spark.jars={', '.join(map(str, jars))}",
        f"spark.jars={','.join(jar.as_uri() for jar in jars)}",
        f"spark.jars={','.join(f'hdfs:///jars/{jar.name}' for jar in jars)}",
        f"spark.driver.extraClassPath=/none:{jars[0].parent}/*",
        "spark.jars.packages=org.apache.spark:spark-sql-kafka-0-10_2.13:4.2.0",
    ):
        assert missing(setting) == [], setting
    assert not empty_cache.exists()


def test_a_class_path_is_not_read_as_uris_or_patterns(jars, empty_cache, before_launch, tmp_path):
    (folder := tmp_path / f"{AWKWARD} [a,b]").symlink_to(jars[0].parent)
    for entries in ([f"{folder}/*"], [f"{folder}/{jar.name}" for jar in jars]):
        assert missing(f"spark.driver.extraClassPath={os.pathsep.join(entries)}") == []


def test_an_unreadable_entry_of_the_class_path_is_skipped(jars, empty_cache, before_launch):
    closed = "/" + "x" * 300  # no mode would keep root from reading
    assert missing(f"spark.driver.extraClassPath={closed}/a.jar:{closed}/*:{jars[0].parent}/*") == []


def test_no_token_handler_is_built_where_the_launcher_cannot_take_it(jars, empty_cache, before_launch):
    with pytest.raises(TocsinError, match="because the path contains"):
        missing(CALLBACK, f"spark.driver.extraClassPath={jars[0].parent}/*")
    assert not empty_cache.exists()


def test_a_connector_in_spark_home_counts_only_on_a_cluster(jars, before_launch, monkeypatch, tmp_path):
    (tmp_path / "jars").mkdir()
    for name in (f"spark-core_2.13-{pyspark.__version__}.jar", *(jar.name for jar in jars)):
        (tmp_path / "jars" / name).touch()
    monkeypatch.setenv("SPARK_HOME", str(tmp_path))
    assert missing("job.master=yarn") == []
    assert missing("job.master=local") == jars


def test_an_incomplete_connector_gets_its_dependencies(jars, before_launch):
    assert missing(f"spark.jars={jars[0]}") == jars[1:]
    assert missing(f"spark.jars=/none/{jars[0].name}") == jars


def test_a_running_jvm_provides_the_connector_and_what_builds_the_token_handler(spark, empty_cache):
    assert missing() == []
    [handler] = missing(CALLBACK)
    assert list(empty_cache.rglob("*.jar")) == [handler]
    assert "tocsin/PythonTokenHandler.class" in zipfile.ZipFile(handler).namelist()


def test_tocsins_own_jars_in_a_running_jvm_are_returned_for_the_next_context(spark, jars):
    assert missing() == jars


def test_a_submitted_driver_looks_for_no_installation(monkeypatch):
    monkeypatch.setenv("PYSPARK_GATEWAY_PORT", "0")
    for name in ("SPARK_HOME", "JAVA_HOME"):
        monkeypatch.delenv(name, raising=False)
    assert {"SPARK_HOME", "JAVA_HOME"}.isdisjoint(spark_environment({"spark.master": "yarn"}))


SUBMITTED = """
import os
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.spark.session import spark_session
from tocsin.stream.state.startup.config_checks import check_host

os.environ["JAVA_HOME"] = "/none"
settings = load_settings(None, ["job.master=local[1]"], {})
check_host(settings)
print(spark_session(settings).conf.get("spark.jars").count(".jar"), "jars")
"""


@pytest.mark.exhaustive
def test_spark_submit_starts_with_only_the_connector_in_its_jars(jars, empty_cache, tmp_path):
    (tmp_path / "job.py").write_text(SUBMITTED)
    home = Path(pyspark.__file__).parent
    command = [home / "bin" / "spark-submit", "--master", "local[1]", "--jars", ",".join(map(str, jars)), "job.py"]
    variables = os.environ | {"SPARK_HOME": str(home), "PYSPARK_PYTHON": sys.executable}
    done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, timeout=300)
    assert f"{len(jars)} jars" in done.stdout.splitlines(), done.stdout + done.stderr
    assert not (empty_cache / "jars").exists()


ON_A_CLUSTER = """
import os, sys
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.spark.session import checkpoint_location, spark_session
from pathlib import Path

spark = spark_session(load_settings(None, sys.argv[1:], {}))
spark.readStream.format("kafka").option("kafka.bootstrap.servers", "127.0.0.1:0").option("subscribe", "unread").load()
ticks = spark.readStream.format("rate").load().writeStream.format("noop").trigger(once=True)
ticks.start(checkpointLocation=checkpoint_location(Path("checkpoint"))).awaitTermination()
print(spark.conf.get("fs.file.impl"), *spark.sparkContext.parallelize([0], 1).flatMap(lambda _: os.listdir()).collect())
"""


def test_tocsins_files_reach_a_cluster_from_an_awkward_cache_although_the_launcher_has_other_jars(jars, tmp_path):
    (cached := tmp_path / AWKWARD / "jars").mkdir(parents=True)
    for jar in jars:
        shutil.copy(jar, cached)
    zipfile.ZipFile(tmp_path / "own.jar", "w").close()
    own = {CACHE_VARIABLE: str(cached.parent), "PYSPARK_SUBMIT_ARGS": "--jars own.jar pyspark-shell"}
    with StandaloneCluster(tmp_path) as cluster:
        settings = TWO_EXECUTORS | {"job.master": cluster.master, "spark.spark.cores.max": 1}
        settings["spark.spark.python.daemon.module"] = "pyspark.daemon"  # it needs no kernels
        command = [sys.executable, "-c", ON_A_CLUSTER, *(f"{name}={value}" for name, value in settings.items())]
        done = subprocess.run(command, cwd=tmp_path, env=os.environ | own, capture_output=True, text=True)
    assert {FILE_SYSTEM, *(jar.name for jar in jars)} <= set(done.stdout.split()), done.stderr
    assert ARCHIVE_PREFIX in done.stdout or not is_marked("block")
