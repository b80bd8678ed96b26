#!/bin/sh
# Creates a virtual environment and installs Tocsin with one extra into it. Usage: environment.sh FOLDER [EXTRA]
# Without EXTRA, the environment stays empty.
# PYTHON selects the interpreter (default: the first that is new enough).
# CONSTRAINTS selects the file of pinned versions (default: requirements.lock).
set -euf
. "$(dirname "$0")/common.sh"

folder=$1
extra=${2:-}
constraints=${CONSTRAINTS:-requirements.lock}
own_mark=$folder/.made-by-tocsin
new_enough='import sys; sys.exit(sys.version_info < (3, 15))'

# Run each candidate, because a name on PATH may be a shim with no interpreter behind it.
find_python() {
    if [ -n "${PYTHON:-}" ]; then set -- "$PYTHON"; else set -- python3.15 python3 python; fi
    for candidate; do
        if "$candidate" -c "$new_enough" >/dev/null 2>&1; then
            command -v "$candidate"
            return
        fi
    done
    found="none was found on PATH"
    [ -z "${PYTHON:-}" ] || found="PYTHON=$PYTHON does not qualify"
    fail "Python 3.15 or newer is required and $found; install one (uv python install 3.15; macOS: brew install python@3.15; conda: conda install -c conda-forge python=3.15) or select one: make PYTHON=/path/to/python3"
}

# Debian and Ubuntu ship ensurepip separately for each of their interpreters.
install_venv_module() {
    package=$("$python" -c 'import sys; sys.base_prefix == "/usr" and print("python3.%d-venv" % sys.version_info[1])')
    [ -n "$package" ] || return 1
    [ ! "$python" -ef /usr/bin/python3 ] || package=python3-venv
    apt_install "$package"
}

# The Java that java.sh has put here does not depend on the interpreter.
find_old_files() { [ ! -d "$folder" ] || find "$folder/" -mindepth 1 -maxdepth 1 ! -name jdk "$@"; }

make_folder() {
    [ -e "$own_mark" ] || [ -z "$(find_old_files)" ] ||
        fail "$folder has no working Python 3.15 or newer, and may hold files of yours; rename or delete it, and try again"
    python=$(find_python)
    log_info "creating $folder with $("$python" --version 2>&1) ($python)"
    "$python" -c 'import ensurepip' 2>/dev/null || install_venv_module || true
    find_old_files -exec rm -rf {} +
    mkdir -p "$folder"
    : >"$own_mark"
    "$python" -m venv "$folder" >/dev/null 2>&1 ||
        fail "$python cannot create a virtual environment; install its venv module (Debian and Ubuntu: apt-get install python3-venv)"
}

# "uv venv" makes an environment without pip.
add_pip() {
    python=$folder/bin/python
    log_info "adding pip to $folder"
    "$python" -c 'import ensurepip' 2>/dev/null || install_venv_module || true
    "$python" -m ensurepip >/dev/null 2>&1 ||
        fail "$folder has no pip; add it (with uv: uv pip install pip), or rename the folder, and try again"
}

install_packages() {
    log_info "installing packages into $folder, once"
    # PySpark comes as a source archive. Compressing its 400 MB of jars into a wheel would take most of the time.
    build_settings=$(cd "$folder" >/dev/null && pwd)/build.cfg
    printf '[bdist_wheel]\ncompression = stored\n' >"$build_settings"
    DIST_EXTRA_CONFIG=${DIST_EXTRA_CONFIG:-$build_settings} "$folder/bin/python" -m pip install \
        --disable-pip-version-check --no-input --no-compile --constraint "$constraints" --editable ".[$extra]" >&2 ||
        fail "the installation failed, and pip's error is above; check the network and pip's index or proxy, and try again"
}

sh "$(dirname "$0")/links.sh"
"$folder/bin/python" -c "$new_enough" >/dev/null 2>&1 || make_folder
if ! "$folder/bin/python" -m pip --version >/dev/null 2>&1; then
    # A creation that failed or was interrupted has left a Python, but neither pip nor the script activate.
    if [ -e "$own_mark" ]; then make_folder; else add_pip; fi
fi
[ -z "$extra" ] || install_packages
