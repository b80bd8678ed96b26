"""``tocsin-skinny`` is the same package without PySpark and pandas; whatever needs them says how to install them."""

import subprocess
import sysconfig
import tomllib
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from tests.support.installation import ROOT, copy_checkout, install_wheel, run
from tests.support.stream.command_line import CommandLine
from tocsin._distribution import VERSION

LEFT_OUT = ("pyspark", "py4j", "pandas")
REMEDY = "install it with: pip install 'tocsin-skinny[spark]'"

PROGRAM = """
import sys, tocsin
matcher = tocsin.Matcher()
matcher.add("s", "a > 1")
print([match.id for match in matcher.match({"a": 2})])
with tocsin.Client(sys.argv[1], settings={"topics.events": sys.argv[2]}) as client:
    client.publish({"a": 2})
"""


def test_the_two_projects_differ_only_in_spark_and_the_jobs_bound_on_the_kafka_client():
    full, skinny = (tomllib.loads((folder / "pyproject.toml").read_text()) for folder in (ROOT, ROOT / "skinny"))
    assert skinny["build-system"] == full["build-system"]
    assert skinny["tool"]["setuptools"] == full["tool"]["setuptools"]
    full, skinny = full["project"], skinny["project"]
    differing = {name for name in full | skinny if full.get(name) != skinny.get(name)}
    assert differing == {"name", "description", "dependencies", "optional-dependencies"}
    extras = skinny["optional-dependencies"]
    spark = extras.pop("spark")
    unbounded = [one.partition(",<")[0] if one.startswith("confluent-kafka") else one for one in full["dependencies"]]
    assert sorted(skinny["dependencies"] + spark) == sorted(unbounded)
    assert [requirement.partition(">")[0] for requirement in spark] == ["pyspark", "pandas"]
    extras["demo"][0] = extras["demo"][0].replace("-skinny", "").replace(",spark", "")
    assert extras == {
        name: r for name, r in full["optional-dependencies"].items() if name not in ("spark", "bench", "site", "dev")
    }


@pytest.fixture(scope="module")
def environment(tmp_path_factory):
    """A virtual environment with the wheel, and this one's dependencies except those that are left out."""
    folder = tmp_path_factory.mktemp("skinny")
    site = install_wheel(copy_checkout(folder / "checkout") / "skinny", folder / "venv")
    for package in Path(sysconfig.get_path("purelib")).iterdir():
        if not package.name.startswith((*LEFT_OUT, "tocsin", "__")):
            (site / package.name).symlink_to(package)
    return folder / "venv" / "bin"


def test_the_matcher_the_client_and_the_command_line_work(environment, broker, tmp_path):
    line = CommandLine(broker.bootstrap_servers)
    line("topics")
    assert run(environment / "python", "-c", PROGRAM, line.bootstrap, line.events, cwd=tmp_path) == "['s']\n"
    assert line.records(line.events) == [(None, {"a": 2})]
    assert run(environment / "tocsin", "--version", cwd=tmp_path) == f"tocsin {VERSION}\n"


@pytest.mark.slow
def test_nanoseconds_in_parquet_are_read_without_pandas(environment, tmp_path):
    time, moment = pa.timestamp("ns", "Asia/Tokyo"), 1_700_000_000_123_456_789
    columns = {
        "at": pa.array([moment], time),
        "log": pa.array([[{"at": moment - 789}, {"at": moment - 123_456_789}]], pa.list_(pa.struct({"at": time}))),
        "waits": pa.array([[("a", 1_500_000_001)]], pa.map_(pa.string(), pa.duration("ns"))),
        "clock": pa.array([1001], pa.time64("ns")),
    }
    pq.write_table(pa.table(columns), tmp_path / "event.parquet")
    wanted = (
        "at = '2023-11-14T22:13:20.123456789Z' and log.at = '2023-11-14T22:13:20.123456Z' "
        "and log.at = '2023-11-14T22:13:20Z' and waits.a = 1.500000001 and clock = '00:00:00.000001'"
    )
    assert "no match" not in run(environment / "tocsin", "check", wanted, "event.parquet", cwd=tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "error"),
    [
        (["tocsin", "run"], "tocsin: the job needs the package pyspark"),
        (["tocsin", "demo"], "tocsin: the job needs the package pyspark"),
        (["python", "-c", "import tocsin.spark"], "ModuleNotFoundError: tocsin.spark needs PySpark"),
    ],
    ids=["run", "demo", "tocsin.spark"],
)
def test_what_needs_spark_says_what_to_install(environment, command, error, tmp_path):
    done = subprocess.run([environment / command[0], *command[1:]], cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == 1
    assert done.stderr.splitlines()[-1].rpartition(" ERROR ")[2].startswith(f"{error}; {REMEDY}")
    assert list(tmp_path.iterdir()) == []
