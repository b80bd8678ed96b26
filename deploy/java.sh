#!/bin/sh
# Finds or installs a Java runtime that can run Kafka and Spark, or exits with code 1. Usage: java.sh [ENVIRONMENT]
# A conda client installs it into the folder jdk of that virtual environment (default: .venv).
# stream/base/jvm/java.py does the same lookup at run time; this script runs before the packages are installed.
set -eu
. "$(dirname "$0")/common.sh"

oldest=25
remedy="install Java $oldest or newer (Debian and Ubuntu: apt-get install openjdk-25-jre-headless; macOS: brew install openjdk@25; conda: conda install -c conda-forge openjdk=25) or point JAVA_HOME at it"
jdk=${1:-.venv}/jdk
case $jdk in /*) ;; *) jdk=$PWD/$jdk ;; esac

# Prints why a Java cannot be used, or nothing if it can.
find_fault() {
    version=$("$1" -version 2>&1 | sed -n 's/.*version "\(1\.\)\{0,1\}\([0-9]*\).*/\2/p' | head -n 1)
    if [ -z "$version" ]; then
        echo "$1 -version did not print a version"
    elif [ "$version" -lt "$oldest" ]; then
        echo "$1 is Java $version, but Tocsin needs $oldest"
    fi
}

is_usable() { [ -z "$(find_fault "$1")" ]; }

find_conda() {
    for client in micromamba mamba conda; do
        if is_on_path "$client"; then return; fi
    done
    return 1
}

install_with_conda() {
    set -- "$client" create --yes --quiet --prefix "$jdk" --override-channels --channel conda-forge "openjdk=$oldest"
    log_info "$fault"
    log_info "running: $*"
    rm -rf "$jdk"
    trap 'rm -rf "$jdk"; exit 130' HUP INT TERM # half an installation may pass for a usable one
    "$@" >&2 && is_usable "$jdk/bin/java" && return
    rm -rf "$jdk"
    fail "$client could not install Java; $remedy"
}

if [ -n "${JAVA_HOME:-}" ]; then
    fault="JAVA_HOME is $JAVA_HOME, but there is no bin/java in it"
    [ ! -x "$JAVA_HOME/bin/java" ] || fault=$(find_fault "$JAVA_HOME/bin/java")
elif is_on_path java; then
    fault=$(find_fault "$(command -v java)")
else
    fault="Kafka and Spark need a Java runtime and none was found"
fi

if [ -z "$fault" ] || is_usable "$jdk/bin/java"; then
    exit 0
elif is_usable java; then
    fail "$fault; unset JAVA_HOME to use $(command -v java)"
elif may_install && find_conda; then
    install_with_conda
elif [ -n "${JAVA_HOME:-}" ] || is_on_path java; then
    fail "$fault; $remedy" # beside another Java, apt-get would change the machine's default
else
    apt_install openjdk-25-jre-headless && is_usable java || fail "$fault; $remedy"
fi
