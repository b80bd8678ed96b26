"""Installs the checkout and an extra into the running virtual environment. Usage: install.py EXTRA CONSTRAINTS.

uv does the work in a third of pip's time, with pip's settings for indexes, proxies and certificates. pip does it if uv
is not available, fails, or has no equivalent for one of pip's settings.
"""

import ast
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

PIP = (sys.executable, "-m", "pip", "--disable-pip-version-check", "--no-input")
LOG = Path(sys.prefix, "install.log")
LOG_SECONDS = 15

SECTIONS = ("global.", "install.", ":env:.")
"""The prefixes of the settings of ``pip install``. A later one takes precedence."""

UV_VARIABLES = {
    "index-url": ["UV_DEFAULT_INDEX"],
    "extra-index-url": ["UV_INDEX"],
    "find-links": ["UV_FIND_LINKS"],
    "trusted-host": ["UV_INSECURE_HOST"],
    "proxy": ["HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"],
    "cert": ["SSL_CERT_FILE"],
    "client-cert": ["SSL_CLIENT_CERT"],
    "timeout": ["UV_HTTP_TIMEOUT"],
    "default-timeout": ["UV_HTTP_TIMEOUT"],
    "retries": ["UV_HTTP_RETRIES"],
}
"""The variables that give uv each of pip's settings."""

SEPARATORS = {"extra-index-url": " ", "find-links": ",", "trusted-host": " "}
"""How uv separates the items of the settings that are lists."""

IRRELEVANT = {
    *("break-system-packages", "cache-dir", "compile", "config-file", "disable-pip-version-check", "no-color"),
    *("no-input", "no-python-version-warning", "no-warn-script-location", "progress-bar", "quiet"),
    *("require-virtualenv", "root-user-action", "verbose"),
}
"""Settings of pip that change neither what is installed nor where it comes from."""


def main(extra: str, constraints: str) -> None:
    """Install, and exit with a message if neither installer can."""
    report(f"installing packages, once (log: {os.path.relpath(LOG)})")
    LOG.write_text("")
    # PySpark comes as a source archive. Compressing its 400 MB of jars into a wheel would take most of the time.
    build_settings = Path(sys.prefix, "build.cfg")
    build_settings.write_text("[bdist_wheel]\ncompression = stored\n")
    environment = {"DIST_EXTRA_CONFIG": str(build_settings), **os.environ}
    wanted = ["--constraint", constraints, "--editable", f".[{extra}]"]
    settings = read_pip_settings()
    if unknown := sorted(settings.keys() - UV_VARIABLES.keys() - IRRELEVANT):
        report(f"using pip, because of its setting {unknown[0]}")
    elif install_with_uv(wanted, constraints, to_uv_environment(settings, environment)):
        return
    else:
        report("uv could not install the packages; trying pip")
    if not run([*PIP, "install", "--progress-bar", "off", *wanted], environment):
        print(*LOG.read_text(errors="replace").splitlines()[-5:], sep="\n", file=sys.stderr)
        sys.exit(f"tocsin: the installation failed; check the network and try again (full log: {os.path.relpath(LOG)})")


def read_pip_settings() -> dict[str, str]:
    """Return the settings of ``pip install``, from pip's files and its environment variables."""
    values: dict[str, str] = {}
    for name, _, value in (line.partition("=") for line in ask_pip("list").splitlines()):
        if name.startswith(SECTIONS):
            # Newer versions of pip list a name once for each file, in the order of the paths instead of precedence.
            values[name] = ask_pip("get", name).strip() if name in values else ast.literal_eval(value)
    return {
        name.removeprefix(section): value
        for section in SECTIONS
        for name, value in values.items()
        if name.startswith(section) and value  # pip ignores an empty value, so that of an earlier section applies
    }


def ask_pip(*arguments: str) -> str:
    """Return the output of ``pip config``."""
    environment = os.environ | {"PIP_QUIET": "0", "PIP_VERBOSE": "0"}
    return subprocess.run([*PIP, "config", *arguments], env=environment, capture_output=True, text=True).stdout


def to_uv_environment(settings: Mapping[str, str], environment: Mapping[str, str]) -> dict[str, str]:
    """Return the environment for uv. Its own ``UV_`` variables take precedence over pip's settings."""
    translated = {}
    if "extra-index-url" in settings:
        translated["UV_INDEX_STRATEGY"] = "unsafe-best-match"  # as in pip, no index has priority
    if "proxy" in settings:
        translated |= {"NO_PROXY": "", "no_proxy": ""}  # pip uses this proxy for every host
    for name, value in settings.items():
        text = SEPARATORS[name].join(value.split()) if name in SEPARATORS else value
        translated |= dict.fromkeys(UV_VARIABLES.get(name, ()), text)
    own = {name: value for name, value in environment.items() if name.startswith("UV_")}
    if "UV_INDEX_URL" in own:  # the former name, which the newer one would override
        translated.pop("UV_DEFAULT_INDEX", None)
    return {**environment, **translated, **own}


def install_with_uv(wanted: Sequence[str], constraints: str, environment: Mapping[str, str]) -> bool:
    """Install uv at its locked version, and the rest with it. Return whether both have worked."""
    has_uv = run([*PIP, "install", "--constraint", constraints, "--only-binary", "uv", "uv"], os.environ)
    return has_uv and run(
        [sys.executable, "-m", "uv", "pip", "install", "--python", sys.executable, *wanted], environment
    )


def run(command: Sequence[str], environment: Mapping[str, str]) -> bool:
    """Run an installer with its output in the log, show the log's last line, and return whether it has succeeded."""
    started = time.monotonic()
    with LOG.open("ab") as log, subprocess.Popen(command, stdout=log, stderr=log, env=environment) as installer:
        while True:
            try:
                code = installer.wait(0.5 if sys.stderr.isatty() else LOG_SECONDS)
            except subprocess.TimeoutExpired:
                last = LOG.read_text(errors="replace").rstrip().rpartition("\n")[2].strip()
                show(f"  {time.monotonic() - started:.0f} s: {last}")
            else:
                show("")
                return code == 0


def show(line: str) -> None:
    """Replace the terminal's last line, or print a line if there is no terminal."""
    if sys.stderr.isatty():
        print(f"\r\033[K{line[: shutil.get_terminal_size().columns - 1]}", end="", file=sys.stderr, flush=True)
    elif line:
        print(line, file=sys.stderr)


def report(message: str) -> None:
    """Print a message that stays."""
    print(f"tocsin: {message}", file=sys.stderr)


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except KeyboardInterrupt:  # the installer has received it too
        sys.exit(130)
