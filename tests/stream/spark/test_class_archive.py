"""The class archive is used if it exists, and is never required."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from types import SimpleNamespace

import psutil
import pytest

from benchmarks.support.processes import living
from tests.support.waiting import wait_for
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.base.jvm import archived_classes, spark_home
from tocsin.stream.base.jvm.archived_classes import archive_file, archive_options, is_attempt_due, record_attempt
from tocsin.stream.base.jvm.java import java_executable
from tocsin.stream.driver import archiving
from tocsin.stream.spark import class_archive, session
from tocsin.stream.spark.session import spark_settings


@pytest.fixture
def environment(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    return tmp_path


@pytest.fixture
def sleeper(environment, monkeypatch):
    """Stands for the archiving process, which would replace the archive of the tests' own environment."""
    (script := environment / "python").write_text('#!/bin/sh\ntouch "$TMPDIR/file"\nsleep 600 &\nwait\n')
    script.chmod(0o700)
    monkeypatch.setattr(sys, "executable", str(script))


def java_options() -> str:
    return spark_settings(load_settings(None, []), [])["spark.driver.extraJavaOptions"]


def test_archive_is_used_if_it_exists(environment: Path) -> None:
    assert archive_options() == ()
    assert "SharedArchiveFile" not in java_options()
    archive_file().parent.mkdir(parents=True)
    archive_file().touch()
    assert f"-XX:SharedArchiveFile={environment}/share/tocsin/spark-classes.jsa" in java_options()


def test_jvm_ignores_a_foreign_archive(environment: Path) -> None:
    archive_file().parent.mkdir(parents=True)
    archive_file().write_bytes(b"another Java's")
    found = subprocess.run(
        [java_executable(), *archive_options(), "-version"], capture_output=True, text=True, check=False
    )
    assert found.returncode == 0
    assert "version" in found.stderr


def test_unwritable_folder_does_not_fail_the_installation(
    environment: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (environment / "share").touch()
    assert class_archive.main() == 0
    assert "cannot write" in capsys.readouterr().err


def test_an_attempt_is_made_once_for_each_installation_of_java(environment, monkeypatch):
    (java := environment / "java").touch()
    monkeypatch.setattr(archived_classes, "java_executable", lambda: java)
    assert is_attempt_due(archive_file())
    archive_file().touch()
    record_attempt(archive_file(), has_succeeded=True)
    assert not is_attempt_due(archive_file())
    os.utime(java, (0, 0))
    assert is_attempt_due(archive_file())
    record_attempt(archive_file(), has_succeeded=True)
    archive_file().unlink()
    assert is_attempt_due(archive_file())


def test_a_failed_attempt_is_repeated_after_a_day(environment, monkeypatch):
    assert is_attempt_due(archive_file())
    record_attempt(archive_file(), has_succeeded=False)
    assert not is_attempt_due(archive_file())
    monkeypatch.setattr(archived_classes, "RETRY_SECONDS", -1)
    assert is_attempt_due(archive_file())


@pytest.mark.parametrize(
    ("is_scheduled", "is_signalled", "error", "waits"),
    [(True, False, None, True), (False, False, None, False), (True, True, None, False), (True, False, "lost", False)],
)
def test_only_a_scheduled_run_that_has_finished_waits_and_not_for_ever(
    environment, sleeper, monkeypatch, is_scheduled, is_signalled, error, waits
):
    monkeypatch.setattr(archiving, "WAIT_SECONDS", 0.1)
    monkeypatch.delenv("SPARK_HOME", raising=False)
    log, stop = [], SimpleNamespace(error=error, is_signalled=is_signalled)
    context = SimpleNamespace(log=log.append, stop=stop, available_now=is_scheduled)
    archiving.archive_classes(SimpleNamespace(is_active=False), context)
    assert [line.split()[0] for line in log] == ["archiving", *["waiting", "Spark's"] * waits]
    assert is_attempt_due(archive_file()) != waits


def test_a_job_whose_pyspark_has_no_jars_of_its_own_goes_on_without_an_archive(environment, sleeper, monkeypatch):
    monkeypatch.setenv("SPARK_HOME", str(spark_home.spark_home()))
    monkeypatch.setattr(spark_home, "_candidates", lambda inherited: [Path(inherited)] if inherited else [])
    log = []
    archiving.archive_classes(SimpleNamespace(is_active=False), SimpleNamespace(log=log.append))
    assert log == []


def test_the_archive_of_a_read_only_installation_is_in_the_cache(environment, monkeypatch):
    monkeypatch.setattr(sys, "prefix", str(environment / "missing"))  # even root cannot write there
    monkeypatch.setenv("TOCSIN_CACHE_DIR", str(environment / "cache"))
    assert archive_file().is_relative_to(environment / "cache")


def test_the_background_process_has_the_lowest_priority_and_ends_with_the_job(environment, sleeper, monkeypatch):
    (scratch := environment / "scratch").mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(scratch))
    with class_archive.archiving() as process:
        leader = psutil.Process(process.pid)
        wait_for(lambda: [child for child in leader.children() if child.name() == "sleep"], 30)
        members = [leader, *leader.children()]
        assert {member.nice() for member in members} == {19}
    wait_for(lambda: not living(members.__contains__), 30)
    assert list(scratch.iterdir()) == []


@pytest.mark.parametrize(("is_continuous", "level"), [(False, "1"), (True, "4")])
def test_only_a_continuous_job_gets_the_optimizing_compiler(tmp_path, monkeypatch, is_continuous, level):
    monkeypatch.setattr(session, "_set_environment", lambda _: None)
    for own, last in ([], level), (["spark.spark.driver.extraJavaOptions=-XX:TieredStopAtLevel=2"], "2"):
        options = session._configure(load_settings(None, own), tmp_path, is_continuous).get(session.JAVA_OPTIONS)
        assert re.findall(r"TieredStopAtLevel=(\d)", options)[-1] == last
