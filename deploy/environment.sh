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
new_enough='import sys; sys.exit(sys.version_info < (3, 11))'

# Run each candidate, because a name on PATH may be a shim with no interpreter behind it.
find_python() {
    if [ -n "${PYTHON:-}" ]; then set -- "$PYTHON"; else set -- python3.13 python3.12 python3.11 python3.14 python3 python; fi
    for candidate; do
        if "$candidate" -c "$new_enough" >/dev/null 2>&1; then
            command -v "$candidate"
            return
        fi
    done
    found="none was found on PATH"
    [ -z "${PYTHON:-}" ] || found="PYTHON=$PYTHON does not qualify"
    fail "Python 3.11 or newer is required and $found; install one (Debian and Ubuntu: apt-get install python3 python3-venv; macOS: brew install python@3.13) or select one: make PYTHON=/path/to/python3"
}

# Debian and Ubuntu ship ensurepip separately for each of their interpreters.
install_venv_module() {
    package=$("$python" -c 'import sys; sys.base_prefix == "/usr" and print("python3.%d-venv" % sys.version_info[1])')
    [ -n "$package" ] || return 1
    [ ! "$python" -ef /usr/bin/python3 ] || package=python3-venv
    apt_install "$package"
}

make_folder() {
    python=$(find_python)
    log_info "creating $folder with $("$python" --version 2>&1) ($python)"
    "$python" -c 'import ensurepip' 2>/dev/null || install_venv_module || true
    # The Java that java.sh has put here does not depend on the interpreter.
    [ ! -d "$folder" ] || find "$folder" -mindepth 1 -maxdepth 1 ! -name jdk -exec rm -rf {} +
    [ -d "$folder/jdk" ] || rm -rf "$folder"
    "$python" -m venv "$folder" >/dev/null 2>&1 ||
        fail "$python cannot create a virtual environment; install its venv module (Debian and Ubuntu: apt-get install python3-venv)"
}

sh "$(dirname "$0")/links.sh"
if ! "$folder/bin/python" -c "$new_enough" >/dev/null 2>&1 || ! "$folder/bin/python" -m pip --version >/dev/null 2>&1; then
    make_folder
fi
[ -z "$extra" ] || exec "$folder/bin/python" -P "$(dirname "$0")/install.py" "$extra" "$constraints"
