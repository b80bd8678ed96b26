"""The README's commands work for a new user, without the suite's variables, and write only where the manual says."""

import json
import os
import select
import shutil
import signal
import socket
import subprocess
import sys
import sysconfig
from contextlib import contextmanager
from fnmatch import fnmatch
from pathlib import Path

import pytest

from benchmarks.support import processes
from tests.e2e.harness import PATIENCE, Topics
from tests.support.installation import copy_checkout, install_wheel
from tests.support.waiting import wait_for
from tocsin.stream.base.jvm.aot_cache import COMMAND
from tocsin.stream.base.jvm.file_system import file_system_jar
from tocsin.stream.base.jvm.jars import broker_jars, connector_jars

PROJECT = "alerts v2, it's 100%41"  # pip's scripts cannot have a double quote in their path
HOME = """alerts "user's" 100%41"""  # the cache cannot have a comma

DOCUMENTED = (f"{PROJECT}/tocsin-data/*", f"{HOME}/.cache/tocsin/*", f"{PROJECT}/.venv/*/__pycache__/*")

INHERITED = ("JAVA_HOME", "LD_LIBRARY_PATH", "PYTEST_RUN_")
"""By the last, the watchdog finds the processes that a crashed run has left."""

LAUNCH = """
from pathlib import Path
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.spark.session import JvmLaunch

java = JvmLaunch(load_settings()).take_gateway().proc
print(Path(f"/proc/{java.pid}/maps").read_text())
java.kill()
"""


class User:
    """A home folder, and a project with an installed wheel. A path that is split at its space names ``alerts``."""

    def __init__(self, root, build):
        self.root = root
        self.project = root / PROJECT
        self.project.mkdir()
        site = install_wheel(copy_checkout(build), self.project / ".venv")
        for package in Path(sysconfig.get_path("purelib")).iterdir():
            if "tocsin" not in package.name and not (site / package.name).exists():
                (site / package.name).symlink_to(package)
        self.jars = root / HOME / ".cache" / "tocsin" / "jars"
        self.jars.mkdir(parents=True)
        for jar in (*connector_jars(), *broker_jars()):
            shutil.copy(jar, self.jars)
        (root / "alerts").write_text("the user's own file")
        (root / "alerts temporary").mkdir()
        self.environment = {
            **{name: value for name, value in os.environ.items() if name.startswith(INHERITED)},
            "PATH": f"{self.project}/.venv/bin{os.pathsep}{os.environ['PATH']}",
            "HOME": str(root / HOME),
            "TMPDIR": str(root / "alerts temporary"),
        }

    def run(self, *command, stdin=""):
        done = subprocess.run(
            command, cwd=self.project, env=self.environment, input=stdin, capture_output=True, text=True
        )
        assert done.returncode == 0, done.stderr
        return done

    @contextmanager
    def running(self, *command, log):
        with log.open("wb") as file:
            process = subprocess.Popen(
                command, cwd=self.project, env=self.environment, stdout=file, stderr=file, start_new_session=True
            )
        try:
            yield process
        finally:
            processes.kill(processes.living(lambda other: os.getsid(other.pid) == process.pid))
            process.wait()

    @contextmanager
    def writing_only_to(self, *patterns):
        before = self._list_files()
        yield
        changed = {name for name, _ in before ^ self._list_files()}
        assert [name for name in sorted(changed) if not any(fnmatch(f"{name}/", one) for one in patterns)] == []

    def _list_files(self):
        paths = [Path(folder, name) for folder, inner, files in os.walk(self.root) for name in (*inner, *files)]
        return {(str(path.relative_to(self.root)), 0 if path.is_dir() else path.lstat().st_ctime_ns) for path in paths}


@pytest.fixture(scope="module")
def user(tmp_path_factory):
    return User(tmp_path_factory.mktemp("user"), tmp_path_factory.mktemp("build"))


def test_a_continuous_job_notifies_and_writes_only_to_its_documented_places(user, broker, tmp_path):
    topics = Topics()  # the broker is shared
    given = [f"kafka.bootstrap_servers={broker.bootstrap_servers}", f"job.name={topics.prefix}"]
    given += [f"topics.{name}={getattr(topics, name)}" for name in vars(topics) if name != "prefix"]
    tocsin = ["tocsin", *(f"--set={setting}" for setting in given)]
    events = "\n".join(json.dumps({"origin": "JFK", "dep_delay": delay}) for delay in (75, 5, 90))
    (empty_jar := user.jars / file_system_jar().name).write_bytes(b"")
    log = tmp_path / "job.log"
    with user.writing_only_to(*DOCUMENTED), user.running(*tocsin, "run", log=log) as job:
        wait_for(lambda: job.poll() is not None or "ready: matching" in log.read_text(), 2 * PATIENCE)
        assert job.poll() is None, log.read_text()
        user.run(*tocsin, "subscribe", "late-jfk", "origin = 'JFK' and dep_delay > 60")
        user.run(*tocsin, "publish", "-", stdin=events)
        printed = user.run(*tocsin, "listen", "--from-beginning", "--count", "2").stdout
        job.send_signal(signal.SIGINT)
        assert job.wait(PATIENCE) == 0, log.read_text()
    found = list(map(json.loads, printed.splitlines()))
    assert [(one["subscription"], one["rank"]) for one in found] == [("late-jfk", 1)] * 2
    assert found[0]["event"] != found[1]["event"]
    assert [log.read_text().count(words) for words in (COMMAND, str(empty_jar))] == [1, 1]
    assert "WARN" in (user.project / "tocsin-data" / "spark.log").read_text(), "Log4j has found its configuration"


def test_a_training_ignores_the_users_settings_and_writes_only_a_cache_that_spark_uses(user, request, monkeypatch):
    shared = user.project / ".venv" / "share"
    request.addfinalizer(lambda: shutil.rmtree(shared, ignore_errors=True))
    with (
        socket.create_server(("127.0.0.1", 0)) as own_broker,
        monkeypatch.context() as patch,
        user.writing_only_to(*DOCUMENTED, f"{PROJECT}/.venv/share/*"),
    ):
        patch.setitem(user.environment, "TOCSIN_KAFKA__BOOTSTRAP_SERVERS", f"127.0.0.1:{own_broker.getsockname()[1]}")
        patch.setitem(user.environment, "TOCSIN_JOB__INDEX_DIR", "the user's index")
        patch.setitem(user.environment, "JAVA_TOOL_OPTIONS", "-Dpassword=the-users-secret")
        printed = user.run(*COMMAND.split()).stderr
        assert not select.select([own_broker], [], [], 0)[0]
    assert "warning" not in printed
    assert "s left" in printed
    (cache,) = shared.glob("*/*.aot")
    assert b"the-users-secret" not in cache.read_bytes()
    assert user.run(*COMMAND.split()).stderr == ""
    if sys.platform == "linux":
        assert str(cache) in user.run("python", "-c", LAUNCH).stdout
