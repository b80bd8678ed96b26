#!/bin/sh
# Restores the checkout's symbolic links. Some unzippers drop them, or leave text files or empty folders in their place.
set -eu
. "$(dirname "$0")/common.sh"
CDPATH= cd "$(dirname "$0")/.."

restore() {
    rm -f "$1" && ln -s "$2" "$1" ||
        fail "the symbolic link $1 is lost and cannot be restored; use git clone, on a file system with symbolic links"
    log_info "restored the symbolic link $1"
}

# This removes only empty folders, and no link.
rmdir src/tocsin/schemas src/tocsin/index src/tocsin/stream skinny/src 2>/dev/null || true
for package in schemas index stream; do
    [ -d "src/tocsin/$package" ] || restore "src/tocsin/$package" "../../$package"
done
[ -d skinny/src ] || restore skinny/src ../src
[ "$(cat skinny/LICENSE 2>/dev/null || echo ../LICENSE)" != ../LICENSE ] || restore skinny/LICENSE ../LICENSE
