"""The class archive is used if it exists, and is never required."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import psutil
import pytest

from benchmarks.support.processes import living
from tests.support.waiting import wait_for
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.base.jvm import archived_classes
from tocsin.stream.base.jvm.archived_classes import archive_file, archive_options, is_attempt_due, record_attempt
from tocsin.stream.base.jvm.java import java_executable
from tocsin.stream.spark import class_archive, session
from tocsin.stream.spark.session import spark_settings


@pytest.fixture
def environment(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    return tmp_path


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
    record_attempt(archive_file())
    assert not is_attempt_due(archive_file())
    os.utime(java, (0, 0))
    assert is_attempt_due(archive_file())


def test_the_archive_of_a_read_only_installation_is_in_the_cache(environment, monkeypatch):
    monkeypatch.setattr(sys, "prefix", str(environment / "missing"))  # even root cannot write there
    monkeypatch.setenv("TOCSIN_CACHE_DIR", str(environment / "cache"))
    assert archive_file().is_relative_to(environment / "cache")


def test_the_background_process_has_the_lowest_priority_and_ends_with_the_job(environment, monkeypatch):
    (sleeper := environment / "python").write_text('#!/bin/sh\ntouch "$TMPDIR/file"\nsleep 600 &\nwait\n')
    sleeper.chmod(0o700)
    (scratch := environment / "scratch").mkdir()
    monkeypatch.setattr(sys, "executable", str(sleeper))  # the real one would replace this environment's archive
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
