#!/bin/sh
# Creates a virtual environment and installs Tocsin with one extra into it. Usage: environment.sh FOLDER EXTRA
# PYTHON selects the interpreter (default: the first that is new enough).
# CONSTRAINTS selects the file of pinned versions (default: requirements.lock).
set -euf

folder=$1
extra=$2
constraints=${CONSTRAINTS:-requirements.lock}
new_enough='import sys; sys.exit(sys.version_info < (3, 11))'

log_info() { echo "tocsin: $1" >&2; }
fail() { log_info "$1"; exit 1; }

# Run each candidate, because a name on PATH may be a shim with no interpreter behind it.
find_python() {
    if [ -n "${PYTHON:-}" ]; then set -- "$PYTHON"; else set -- python3.13 python3.12 python3.11 python3 python; fi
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

make_folder() {
    python=$(find_python)
    log_info "creating $folder with $("$python" --version 2>&1) ($python)"
    rm -rf "$folder"
    "$python" -m venv "$folder" >/dev/null 2>&1 ||
        fail "$python cannot create a virtual environment; install its venv module (Debian and Ubuntu: apt-get install python3-venv)"
}

if ! "$folder/bin/python" -c "$new_enough" >/dev/null 2>&1 || ! "$folder/bin/python" -m pip --version >/dev/null 2>&1; then
    make_folder
fi
exec "$folder/bin/python" -P "$(dirname "$0")/install.py" "$extra" "$constraints"
