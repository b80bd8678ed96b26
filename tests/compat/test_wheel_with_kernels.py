"""The wheel of ``make wheel`` runs the library and the job without a setting, a compilation or a writable folder."""

import os
import subprocess
import sys
import sysconfig
import venv

import pytest

from benchmarks.support.job_start import await_ready
from tests.e2e.harness import PATIENCE, Client, JobUnderTest, Topics
from tests.support.installation import PIP, ROOT, run
from tocsin.index.primitives.jit.target import processor
from tocsin.index.segments.storage.cache_folder import CACHE_VARIABLE, cache_folder

pytestmark = [
    pytest.mark.exhaustive,  # it compiles all kernels; the tests of jit cover the choice of a wheel's kernels
    pytest.mark.skipif(sys.platform != "linux" or not processor().has("avx2"), reason="needs Linux and AVX2"),
]

EXAMPLE = """
import tocsin
from tocsin.index.api import oracle_search

del oracle_search.best_matches
matcher = tocsin.Matcher()
matcher.add("late", "origin = 'JFK' and dep_delay > 60", priority=1)
print(matcher.match({"origin": "JFK", "dep_delay": 75}, top=10), tocsin.__file__)
"""


@pytest.fixture(scope="module")
def environment(tmp_path_factory):
    """A virtual environment with the wheel, and this one's dependencies."""
    folder = tmp_path_factory.mktemp("wheel")
    wheel = run(sys.executable, ROOT / "deploy" / "build_wheel.py", "--output", folder, cwd=folder).strip()
    assert wheel.endswith(f"-cp3{sys.version_info.minor}-none-linux_x86_64.whl")
    venv.create(folder / "venv", symlinks=True)
    install = ("install", "--no-deps", "--no-index", "--no-compile", wheel)
    run(*PIP, "--python", folder / "venv" / "bin" / "python", *install, cwd=folder)
    (site,) = folder.glob("venv/lib/*/site-packages")
    (site / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
    (site / "tocsin/index/primitives/jit/__pycache__").touch()  # unlike permissions, this stops the superuser too
    return folder / "venv"


@pytest.fixture(autouse=True)
def nothing_is_compiled(tmp_path, monkeypatch):
    """Remove the settings, and check afterwards that the user's cache, the only writable one, has stayed empty."""
    for name in [name for name in os.environ if name.startswith(("NUMBA_", "TOCSIN_COMPILE", "TOCSIN_PORTABLE"))]:
        monkeypatch.delenv(name)
    yield
    assert [file for file in (tmp_path / "cache" / "numba").rglob("*") if file.is_file()] == []


def test_the_library_answers_from_its_kernels(environment, tmp_path):
    variables = os.environ | {"XDG_CACHE_HOME": str(tmp_path / "cache")}
    command = [environment / "bin" / "python", "-c", EXAMPLE]
    done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True)
    assert done.stderr == ""
    assert done.stdout.startswith(f"[Match(id='late', score=2.0, labels={{}})] {environment}")


def test_the_job_notifies(environment, broker, tmp_path):
    job = JobUnderTest(broker.bootstrap_servers, Topics(), tmp_path)
    job.process.command = [environment / "bin" / "tocsin", "--config", "tocsin.toml", "run"]
    try:
        job.process.start(XDG_CACHE_HOME=str(tmp_path / "cache"), **{CACHE_VARIABLE: str(cache_folder())})
        await_ready(job.process, PATIENCE)
        client = Client(broker.bootstrap_servers, job)
        client.subscribe({"s": {"filter": "a = 1 and t has 'x'"}})
        client.publish([{"a": 1, "t": "x y"}])
        client.await_committed(job.events_group, job.topics.events)
        client.close()
        assert [notification["subscription"] for notification in client.found] == ["s"]
        assert job.stop() == 0
    finally:
        job.process.stop()
    assert "compiling" not in job.process.log.read_text()
