"""Which settings file applies, and that the user's settings reach neither temporary jobs nor the tests."""

import os
import subprocess
import sys
import tomllib
from contextlib import chdir
from pathlib import Path

import pytest

import tocsin
from tests.support.stream.console import run_command
from tocsin.stream.apps.demo.settings import demo_settings
from tocsin.stream.driver.job_process import JobProcess
from tocsin.testing import MemoryClient

NO_BROKER = "127.0.0.1:1"
USERS = {"TOCSIN_CONFIG": "/no/such.toml", "TOCSIN_JOB__TOP": "77", "TOCSIN_SPARK": '{"spark.users.own": "1"}'}


@pytest.fixture
def folder(tmp_path):
    for name in ("tocsin", "variable"):
        (tmp_path / f"{name}.toml").write_text(f'job.name = "from-{name}"')
    with chdir(tmp_path):
        yield tmp_path


@pytest.mark.core
@pytest.mark.parametrize("command", ["--config tocsin.toml settings", "settings --config tocsin.toml"])
def test_the_option_wins_against_the_variable_wherever_it_stands(folder, command):
    assert 'name = "from-tocsin"' in run_command(*command.split(), TOCSIN_CONFIG="variable.toml").stdout


@pytest.mark.parametrize(
    "command",
    [
        *("publish -", "subscribe s true", "unsubscribe s", "listen", "topics", "run", "status", "serve --port 0"),
        *("dead-letters", "subscriptions list", "preview true", "terms learn", "index import -", "alerts firing"),
        *("verify", "similar true --recent", "index verify --state", "rules apply . --prefix a/"),
    ],
)
def test_a_command_that_connects_names_the_forgotten_file(folder, command):
    result = run_command(*command.split(), TOCSIN_KAFKA__BOOTSTRAP_SERVERS=NO_BROKER)
    assert (result.returncode, "add --config tocsin.toml" in result.stderr) == (2, True), result.stderr


@pytest.mark.parametrize("command", ["check true -", "preview true -", "index import - --check", "settings"])
def test_other_commands_neither_stop_nor_read_the_file(folder, command):
    result = run_command(*command.split(), stdin='{"id": "s", "filter": "a = 1"}')
    assert (result.returncode, "from-tocsin" in result.stdout) == (0, False), result.stderr


def test_settings_or_brokers_that_are_named_suffice(folder):
    for options, variables in (
        (["--config", "variable.toml"], {}),
        (["--set", f"kafka.bootstrap_servers={NO_BROKER}"], {}),
        ([], {"TOCSIN_CONFIG": "variable.toml"}),
    ):
        assert "the filter is empty" in run_command(*options, "subscribe", "s", "", **variables).stderr


def test_a_client_without_arguments_names_the_forgotten_file(folder):
    for kind in (tocsin.Client, tocsin.AsyncClient):
        with pytest.raises(tocsin.TocsinError, match=r'pass config="tocsin\.toml"'):
            kind()
    assert tocsin.Client(NO_BROKER).settings.job.name == MemoryClient().settings.job.name == "tocsin"


def test_a_temporary_job_has_none_of_the_users_settings(tmp_path, monkeypatch):
    for name, value in USERS.items():
        monkeypatch.setenv(name, value)
    job = JobProcess(demo_settings(tmp_path, NO_BROKER, 5), tmp_path)
    job.command[-1] = "settings"
    with job:
        assert job.wait(60) == 0
    assert tomllib.loads(job.log.read_text()) == tomllib.loads((tmp_path / "tocsin.toml").read_text())


def test_the_tests_have_none_of_the_users_settings(tmp_path):
    (tmp_path / "test_it.py").write_text(f"import os\ndef test_it(): assert not os.environ.keys() & {set(USERS)}")
    command = [sys.executable, "-m", "pytest", "-p", "tests.support.isolation", tmp_path]
    done = subprocess.run(command, env=os.environ | USERS, cwd=Path(__file__).parents[4], capture_output=True)
    assert done.returncode == 0, done.stdout
