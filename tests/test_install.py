"""The set-up installs with uv from the index that pip is configured for, and with pip where uv cannot."""

import os
import runpy
import sys
from pathlib import Path

import pytest

SCRIPT = Path(__file__).parents[1] / "deploy" / "install.py"


@pytest.fixture
def install(tmp_path, monkeypatch):
    """Return a function that runs the script under a pip.conf, and returns the installers' commands and environments.

    pip reads the settings itself. The installers are not started, because they need an index.
    """
    for name in [name for name in os.environ if name.startswith(("PIP_", "UV_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    monkeypatch.setenv("PIP_CONFIG_FILE", str(tmp_path / "pip.conf"))
    main = runpy.run_path(str(SCRIPT))["main"]

    def run(configuration, failing=()):
        calls = []

        def record(command, environment):
            calls.append(("get uv" if command[-1] == "uv" else command[2], environment))
            assert "requirements.lock" in command
            return calls[-1][0] not in failing

        (tmp_path / "pip.conf").write_text(configuration)
        monkeypatch.setitem(main.__globals__, "run", record)
        main("demo", "requirements.lock")
        return dict(calls)

    return run


def test_uv_gets_the_settings_of_pip_in_their_order_of_precedence(install, monkeypatch):
    monkeypatch.setenv("PIP_PROXY", "http://user:it's@127.0.0.1:2")
    monkeypatch.setenv("UV_HTTP_TIMEOUT", "7")
    calls = install(
        "[global]\nindex-url = http://127.0.0.1/a\nproxy = http://127.0.0.1:1\ntimeout = 9\n"
        "find-links =\n  /one\n  /two\n[install]\nindex_url = http://127.0.0.1/b\n[freeze]\nall = true\n"
    )
    assert list(calls) == ["get uv", "uv"]
    expected = {
        "UV_DEFAULT_INDEX": "http://127.0.0.1/b",
        "HTTPS_PROXY": "http://user:it's@127.0.0.1:2",
        "UV_FIND_LINKS": "/one,/two",
        "UV_HTTP_TIMEOUT": "7",
    }
    assert {name: calls["uv"][name] for name in expected} == expected
    assert "compression = stored" in Path(calls["uv"]["DIST_EXTRA_CONFIG"]).read_text()


def test_an_empty_value_does_not_hide_the_index_of_an_earlier_section(install, monkeypatch):
    monkeypatch.setenv("PIP_INDEX_URL", "")
    calls = install("[global]\nindex-url = http://127.0.0.1/a\n[install]\nindex-url =\n")
    assert calls["uv"]["UV_DEFAULT_INDEX"] == "http://127.0.0.1/a"


def test_pip_decides_between_files_that_set_the_same_name(monkeypatch):
    """The listing is that of pip 26, which is newer than the pip of most test environments."""
    read = runpy.run_path(str(SCRIPT))["read_pip_settings"]
    answers = {
        ("list",): "global.index-url='http://127.0.0.1/user'\nglobal.index-url='http://127.0.0.1/machine'\n",
        ("get", "global.index-url"): "http://127.0.0.1/user\n",
    }
    monkeypatch.setitem(read.__globals__, "ask_pip", lambda *arguments: answers[arguments])
    assert read() == {"index-url": "http://127.0.0.1/user"}


def test_uv_keeps_its_own_rules_unless_a_setting_of_pip_differs(install, monkeypatch):
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    plain = install("")["uv"]
    assert (plain["NO_PROXY"], plain.get("UV_INDEX_STRATEGY")) == ("127.0.0.1", None)
    both = install("[global]\nproxy = http://127.0.0.1:1\nextra-index-url = http://127.0.0.1/a\n")["uv"]
    assert (both["NO_PROXY"], both["UV_INDEX_STRATEGY"]) == ("", "unsafe-best-match")


@pytest.mark.parametrize(
    ("configuration", "failing", "installers"),
    [
        ("[install]\nno-index = true", (), ["pip"]),
        ("", ["get uv"], ["get uv", "pip"]),
        ("", ["uv"], ["get uv", "uv", "pip"]),
    ],
)
def test_pip_takes_over(install, configuration, failing, installers):
    assert list(install(configuration, failing)) == installers


def test_a_failure_of_both_names_the_log(install):
    with pytest.raises(SystemExit, match=r"the installation failed.*install\.log"):
        install("", ["uv", "pip"])
