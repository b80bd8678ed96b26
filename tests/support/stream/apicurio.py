"""A real schema registry: Apicurio, downloaded from Maven once, with its schemas in memory."""

import hashlib
import subprocess
import tarfile
import tempfile
import urllib.request
from contextlib import contextmanager
from pathlib import Path

from tests.support.ports import free_ports
from tests.support.waiting import wait_for
from tocsin.index.segments.storage.cache_folder import cache_folder
from tocsin.stream.base.jvm import jars
from tocsin.stream.base.jvm.java import java_executable

VERSION = "2.3.1.Final"
SHA256 = "be3a1b4358cf0e4a1b11a8a4dca04ea9c25f575fb70a9fc93d3f2df0f8fbbfd8"


def fetch_jar():
    folder = cache_folder() / f"apicurio-{VERSION}"
    if not folder.exists():
        folder.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=folder.parent) as scratch:
            release = jars._context(Path(scratch)).project("io.apicurio", "apicurio-registry-app").at_version(VERSION)
            file = release.artifact(classifier="all", packaging="tar.gz").resolve()
            assert hashlib.sha256(file.read_bytes()).hexdigest() == SHA256
            with tarfile.open(file) as archive:
                archive.extractall(Path(scratch, "unpacked"), filter="data")
            Path(scratch, "unpacked").rename(folder)
    return folder / f"apicurio-registry-app-{VERSION}-runner.jar"


@contextmanager
def running_apicurio(log):
    """Yield the URL of the registry's Confluent-compatible API."""
    (port,) = free_ports(1)
    url = f"http://127.0.0.1:{port}/apis/ccompat/v6"
    options = ["-XX:TieredStopAtLevel=1", "-Xmx512m", "-Dquarkus.http.host=127.0.0.1", f"-Dquarkus.http.port={port}"]

    def answers():
        assert process.poll() is None, log.read_text()
        try:
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"{url}/subjects", timeout=30).close()
        except OSError:
            return False
        return True

    with log.open("wb") as output:
        process = subprocess.Popen(
            [java_executable(), *options, "-jar", fetch_jar()], stdout=output, stderr=output, cwd=log.parent
        )
    try:
        wait_for(answers, 300, "Apicurio did not start")
        yield url
    finally:
        process.kill()
        process.wait()
