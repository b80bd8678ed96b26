"""Runs PostgreSQL and Kafka Connect on free ports of the loopback interface.

``python -m tests.debezium.servers`` resolves `ROOTS` and rewrites ``connect.lock``.
"""

import os
import shutil
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

from tests.support.ports import free_ports
from tests.support.waiting import wait_for
from tocsin.stream.base.jvm import jars
from tocsin.stream.base.jvm.java import java_executable

ROOTS = (
    "org.apache.kafka:connect-runtime:4.4.0",
    "io.debezium:debezium-connector-postgres:3.8.0.Final!",
    "org.apache.logging.log4j:log4j-slf4j-impl:2.26.1!",
)
LOCK = str(Path(__file__).with_name("connect"))
HOST = "127.0.0.1"


def postgres_program(name):
    """Find a program of the server on the PATH, or where Debian installs it."""
    folders = sorted(map(str, Path("/usr/lib/postgresql").glob("*/bin")), reverse=True)
    found = shutil.which(name, path=os.pathsep.join([os.environ["PATH"], *folders]))
    assert found, f"{name} is missing; install the PostgreSQL server, and put its programs on the PATH"
    return found


class Database:
    def __init__(self, port):
        self.port = port

    def run(self, script, database="shop"):
        """Run SQL, with each statement in its own transaction, and return the lines of its results."""
        command = [postgres_program("psql"), "-XqAt", "-vON_ERROR_STOP=1", f"-h{HOST}", f"-p{self.port}", "-Upostgres"]
        result = subprocess.run([*command, database], input=script, text=True, capture_output=True, check=False)
        assert result.returncode == 0, result.stderr
        return result.stdout.splitlines()


@contextmanager
def stopping(process):
    try:
        yield process
    finally:
        process.terminate()
        try:
            process.wait(30)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


@contextmanager
def postgres():
    """Yield a new server with the empty database ``shop``."""
    user = "nobody" if os.geteuid() == 0 else None  # it refuses to run as root
    with tempfile.TemporaryDirectory() as folder, Path(folder, "log").open("wb") as log:
        if user:
            shutil.chown(folder, user)
        data, port = f"{folder}/data", free_ports(1)[0]
        options = {"user": user, "cwd": folder, "stdout": log, "stderr": log}
        initdb = [postgres_program("initdb"), "-Upostgres", "-Atrust", "-EUTF8", "--no-locale", "--no-sync", data]
        subprocess.run(initdb, check=True, **options)
        settings = [f"listen_addresses={HOST}", "unix_socket_directories=", "wal_level=logical", "fsync=off"]
        settings += ["timezone=UTC", "max_replication_slots=20", "max_wal_senders=20"]
        command = [postgres_program("postgres"), f"-D{data}", f"-p{port}", *(f"-c{one}" for one in settings)]
        with stopping(subprocess.Popen(command, **options)):
            ready = [postgres_program("pg_isready"), "-q", f"-h{HOST}", f"-p{port}", "-Upostgres"]
            wait_for(lambda: subprocess.run(ready, check=False).returncode == 0, 60, "PostgreSQL did not start")
            database = Database(port)
            database.run("CREATE DATABASE shop", "postgres")
            yield database


@contextmanager
def connect(bootstrap, connectors, folder):
    """Run a standalone worker with the given configurations of connectors. Its log is ``connect.log`` in the folder."""
    worker = {
        "bootstrap.servers": bootstrap,
        "listeners": f"http://{HOST}:{free_ports(1)[0]}",
        "offset.storage.file.filename": folder / "offsets",
        "plugin.discovery": "service_load",
        "key.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
    }
    files = [folder / f"{number}.properties" for number in range(1 + len(connectors))]
    for file, properties in zip(files, [worker, *connectors], strict=True):
        file.write_text("".join(f"{name}={value}\n" for name, value in properties.items()))
    class_path = os.pathsep.join(map(str, jars._fetch(jars._locked(LOCK), None)))
    java = [java_executable(), "-Xmx1g", "-XX:TieredStopAtLevel=1", "-cp", class_path]
    command = [*java, "org.apache.kafka.connect.cli.ConnectStandalone", *files]
    with (folder / "connect.log").open("wb") as log, stopping(subprocess.Popen(command, stdout=log, stderr=log)) as run:
        yield run


if __name__ == "__main__":
    jars._lock(LOCK, ROOTS, frozenset())
    lock = Path(f"{LOCK}.lock")
    lock.write_text(lock.read_text().replace(LOCK, "connect"))
